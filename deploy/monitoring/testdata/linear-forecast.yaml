# The usual rule for disks, which raises a false alarm if partitions roll their segments together.
groups:
  - name: forecast
    rules:
      - alert: TiergateDiskFilling
        expr: tiergate_monitor_log_dir_usable_bytes and predict_linear(tiergate_monitor_log_dir_usable_bytes[30m], 240 * 60) <= 0
        for: 15m
