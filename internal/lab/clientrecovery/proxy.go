// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"tiergate/internal/lab/authority"
	"tiergate/loadtest/gate"
	"tiergate/loadtest/kafka"
)

// The routes from a client to the brokers. All but Direct are kinds of tiergate's listeners.
const (
	Direct = "direct"
	Nodes  = "nodes"
	SNI    = "sni"
)

// sniNames are the name of the bootstrap address, and the names of the nodes.
func sniNames() []string {
	return []string{"bootstrap.tiergate.test", "node-1.tiergate.test", "node-2.tiergate.test"}
}

// route is what a client needs to connect.
type route struct {
	name      string
	bootstrap []string
	// caFile and roots are set if the route has TLS.
	caFile string
	roots  *x509.CertPool
}

// proxy is the tiergate of a scene.
type proxy struct {
	gate    *gate.Gate
	binary  string
	servers []string
	// listeners is that block of the configuration.
	listeners string
	routes    []route
}

// startProxy starts tiergate with the same bootstrap servers that the direct clients get.
func (s *scene) startProxy(ctx context.Context) (*proxy, error) {
	p := &proxy{binary: s.options.Binary}
	for _, b := range s.cluster.brokers() {
		p.servers = append(p.servers, s.cluster.advertised(b))
	}
	p.routes = []route{{name: Direct, bootstrap: slices.Clone(p.servers)}}
	ports, err := kafka.FreePorts(4)
	if err != nil {
		return nil, err
	}
	if slices.Contains(s.options.Listeners, Nodes) {
		p.addNodes(ports[0])
	}
	if slices.Contains(s.options.Listeners, SNI) {
		if err := p.addSNI(ports[3], s.dir, s.hosts); err != nil {
			return nil, err
		}
	}
	executable, env := s.hosts.program(p.binary)
	p.gate, err = gate.Start(ctx, gate.Options{Binary: executable, Env: env, Folder: s.dir, Config: p.config(), Control: true})
	return p, err
}

// addNodes adds a listener that takes three ports, beginning with first.
func (p *proxy) addNodes(first int) {
	p.listeners += fmt.Sprintf(`  - name: nodes
    bootstrap: "127.0.0.1:%d"
    nodes: "127.0.0.1:%d-%d"
    first_node_id: 1
    advertised_host: "127.0.0.1"
`, first, first+1, first+2)
	p.routes = append(p.routes, route{name: Nodes, bootstrap: []string{kafka.Loopback(first)}})
}

func (p *proxy) addSNI(port int, dir string, h *hosts) error {
	names := sniNames()
	ca, err := authority.New("client-recovery")
	if err != nil {
		return err
	}
	pair, err := ca.Issue(authority.Leaf{Name: names[0], Hosts: names})
	if err != nil {
		return err
	}
	caFile := filepath.Join(dir, "ca.pem")
	certFile := filepath.Join(dir, "server.pem")
	p.listeners += fmt.Sprintf(`  - name: sni
    sni: {bind: "127.0.0.1:%d", bootstrap_host: %s, node_host: "node-$(node_id).tiergate.test"}
    tls: {cert_file: %q}
`, port, names[0], certFile)
	p.routes = append(p.routes, route{name: SNI, bootstrap: []string{names[0] + ":" + strconv.Itoa(port)}, caFile: caFile, roots: ca.Pool()})
	ips := map[string]string{}
	for _, name := range names {
		ips[name] = "127.0.0.1"
	}
	return errors.Join(os.WriteFile(caFile, ca.PEM(), 0o644), os.WriteFile(certFile, pair.Keystore(), 0o600), h.set(ips))
}

func (p *proxy) config() string {
	return fmt.Sprintf("upstream:\n  bootstrap_servers: [\"%s\"]\nlisteners:\n%s", strings.Join(p.servers, `", "`), p.listeners)
}

// reload changes the order of the bootstrap servers, so that tiergate has to replace its own client of the cluster.
func (p *proxy) reload(ctx context.Context) error {
	slices.Reverse(p.servers)
	if err := p.gate.Configure(p.config()); err != nil {
		return err
	}
	if err := p.gate.Reload(ctx); err != nil {
		return fmt.Errorf("reload tiergate: %w", err)
	}
	return nil
}

func (p *proxy) upgrade(ctx context.Context) error {
	output, err := exec.CommandContext(ctx, p.binary, "upgrade", "--admin", p.gate.AdminAddress()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("tiergate upgrade: %w\n%s", err, output)
	}
	return nil
}

// kill ends the whole process group, which after an upgrade has only the successor in it.
func (p *proxy) kill() {
	_ = syscall.Kill(-p.gate.Process().PID(), syscall.SIGKILL) // The group is gone if tiergate has crashed.
	<-p.gate.Process().Done()
}
