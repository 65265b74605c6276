# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# The .deb and the .rpm. `make dist` sets the variables.
name: tiergate
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${GOARCH}
section: net
license: Apache-2.0
maintainer: the tiergate authors
description: |
  A proxy and tools for Kafka with tiered storage
  tiergate adds the ListOffsets timestamp -6 (KIP-1023) to Kafka 3.6 to 4.1. It also shortens
  the rebuild of a broker, and finds damaged replicas and late uploads.
contents:
  - {src: "dist/tiergate-linux-${GOARCH}", dst: /usr/bin/tiergate, expand: true, file_info: {mode: 0755}}
  - {src: "dist/tiergate-loadtest-linux-${GOARCH}", dst: /usr/bin/tiergate-loadtest, expand: true, file_info: {mode: 0755}}
  - {src: deploy/systemd/tiergate.service, dst: /usr/lib/systemd/system/tiergate.service, file_info: {mode: 0644}}
  - {src: deploy/replication/probe-proxy, dst: /usr/lib/tiergate/probe-proxy, file_info: {mode: 0755}}
  - {src: deploy/package/tiergate.yaml, dst: /etc/tiergate/tiergate.yaml, type: config|noreplace, packager: rpm, file_info: {mode: 0644}}
  - {src: deploy/package/tiergate.yaml, dst: /usr/share/tiergate/tiergate.yaml, packager: deb, file_info: {mode: 0644}}
  - {dst: /etc/tiergate, type: dir, packager: deb, file_info: {mode: 0755}}
  - {src: docs/tiergate.example.yaml, dst: /usr/share/doc/tiergate/tiergate.example.yaml, file_info: {mode: 0644}}
  - {src: deploy/monitoring/alerts.yaml, dst: /usr/share/doc/tiergate/alerts.yaml, file_info: {mode: 0644}}
  - {src: deploy/monitoring/dashboard.json, dst: /usr/share/doc/tiergate/dashboard.json, file_info: {mode: 0644}}
  # The alerts link to docs/, and its pages link to each other and to the files after it.
  - {src: "docs/*", dst: /usr/share/doc/tiergate/docs/, file_info: {mode: 0644}}
  - {src: "*.md", dst: /usr/share/doc/tiergate/, file_info: {mode: 0644}}
  - {src: "examples/*", dst: /usr/share/doc/tiergate/examples/, file_info: {mode: 0644}}
  - {src: "deploy/prepare/*", dst: /usr/share/doc/tiergate/deploy/prepare/, file_info: {mode: 0644}}
  - {src: "deploy/replication/*", dst: /usr/share/doc/tiergate/deploy/replication/, file_info: {mode: 0644}}
  - {src: "deploy/chart/examples/*", dst: /usr/share/doc/tiergate/deploy/chart/examples/, file_info: {mode: 0644}}
  - {src: deploy/chart/values.yaml, dst: /usr/share/doc/tiergate/deploy/chart/values.yaml, file_info: {mode: 0644}}
  - {src: "deploy/kubernetes/*", dst: /usr/share/doc/tiergate/deploy/kubernetes/, file_info: {mode: 0644}}
  - {src: deploy/monitoring/alerts.yaml, dst: /usr/share/doc/tiergate/deploy/monitoring/alerts.yaml, file_info: {mode: 0644}}
  - {src: deploy/monitoring/dashboard.json, dst: /usr/share/doc/tiergate/deploy/monitoring/dashboard.json, file_info: {mode: 0644}}
  - {src: cmd/tiergate/broker/recovery/doc.go, dst: /usr/share/doc/tiergate/cmd/tiergate/broker/recovery/doc.go, file_info: {mode: 0644}}
  - {src: cmd/tiergate/servercert/doc.go, dst: /usr/share/doc/tiergate/cmd/tiergate/servercert/doc.go, file_info: {mode: 0644}}
  - {src: proxy/replica/doc.go, dst: /usr/share/doc/tiergate/proxy/replica/doc.go, file_info: {mode: 0644}}
  - {src: dist/LICENSES.txt, dst: /usr/share/doc/tiergate/copyright, file_info: {mode: 0644}}
  - {src: dist/tiergate.1.gz, dst: /usr/share/man/man1/tiergate.1.gz, file_info: {mode: 0644}}
  - {src: dist/tiergate.bash, dst: /usr/share/bash-completion/completions/tiergate, file_info: {mode: 0644}}
  - {src: dist/tiergate.zsh, dst: /usr/share/zsh/vendor-completions/_tiergate, file_info: {mode: 0644}}
  - {src: dist/tiergate.fish, dst: /usr/share/fish/vendor_completions.d/tiergate.fish, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/package/after-installation
  preremove: deploy/package/before-removal
  postremove: deploy/package/units-changed
overrides:
  deb:
    scripts:
      postinstall: deploy/package/after-installation
      preremove: deploy/package/before-removal
      postremove: deploy/package/after-deb-removal
