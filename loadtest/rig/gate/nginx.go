// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
)

// findNginx returns the path of nginx, even if /usr/sbin is not in PATH. It also returns the line that loads the stream
// module, which is empty if the module is built in.
func findNginx() (path, module string, err error) {
	if path, err = exec.LookPath(Nginx); err != nil {
		if path, err = exec.LookPath("/usr/sbin/nginx"); err != nil {
			return "", "", err
		}
	}
	built, err := exec.Command(path, "-V").CombinedOutput()
	if err != nil {
		return "", "", fmt.Errorf("nginx -V: %w", err)
	}
	for field := range strings.FieldsSeq(string(built)) {
		if field == "--with-stream" {
			return path, "", nil
		}
		if folder, ok := strings.CutPrefix(field, "--modules-path="); ok {
			module = filepath.Join(folder, "ngx_stream_module.so")
		}
	}
	_, err = os.Stat(module)
	return path, "load_module " + module + ";", err
}

// nginx returns the command that runs nginx in the foreground, with its best settings for this job. Bulk transfers get
// a large buffer for each direction of a connection. Each worker has its own listening socket, so that connections
// spread over the workers.
func (r Relay) nginx() (*exec.Cmd, error) {
	path, module, err := findNginx()
	if err != nil {
		return nil, err
	}
	account, err := user.Current()
	if err != nil {
		return nil, err
	}
	buffer, bind, ssl := "128k", "", ""
	if r.Work.Small {
		buffer = "16k"
	}
	if file := r.Work.Certificate; file != "" {
		bind = " ssl"
		ssl = "ssl_certificate " + file + ";\n        ssl_certificate_key " + file +
			";\n        ssl_protocols TLSv1.3;\n        ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;"
	}
	config := fmt.Sprintf(strings.TrimLeft(`
%s
user %s;
daemon off;
pid %s/nginx.pid;
error_log stderr crit;
worker_processes %d;
events {
    worker_connections 19900;
    multi_accept on;
}
stream {
    server {
        listen %s%s reuseport backlog=4096;
        proxy_pass %s;
        proxy_connect_timeout 10s;
        proxy_timeout 1h;
        proxy_buffer_size %s;
        tcp_nodelay on;
        %s
    }
}
`, "\n"), module, account.Username, r.Folder, r.Threads, r.Listen, bind, r.Broker, buffer, ssl)
	file := filepath.Join(r.Folder, "nginx.conf")
	return exec.Command(path, "-e", "stderr", "-p", r.Folder, "-c", file), os.WriteFile(file, []byte(config), 0o600)
}
