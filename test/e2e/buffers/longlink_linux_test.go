// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/raw"
)

const (
	// far is this namespace again, after a round trip of farRoundTrip.
	near, far    = "127.0.0.1", "10.9.0.2"
	farRoundTrip = 20 * time.Millisecond
	// frameSize is that of a large request or response.
	frameSize = largestFetch
)

var zeros = make([]byte, frameSize)

// mirror delays the packets of a TUN device, and returns them with their addresses exchanged, which
// leaves the checksums valid. Not every kernel has netem.
func mirror(b *testing.B) {
	fd, name := must(unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)), must(unix.NewIfreq("far"))
	name.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	check(b, unix.IoctlIfreq(fd, unix.TUNSETIFF, name))
	device := os.NewFile(uintptr(fd), "far")
	b.Cleanup(func() { device.Close() })
	output(b, nil, "ip", "address", "add", "10.9.0.1/24", "dev", "far")
	output(b, nil, "ip", "link", "set", "far", "mtu", "65000", "txqueuelen", "10000", "up")
	type packet struct {
		due  time.Time
		data []byte
	}
	link := make(chan packet, 10_000)
	go func() {
		defer close(link)
		for buffer := make([]byte, 1<<16); ; {
			n, err := device.Read(buffer)
			if err != nil {
				return
			}
			if data := slices.Clone(buffer[:n]); data[0]>>4 == 4 {
				copy(data[12:16], buffer[16:20])
				copy(data[16:20], buffer[12:16])
				link <- packet{time.Now().Add(farRoundTrip / 2), data}
			}
		}
	}()
	go func() {
		for p := range link {
			time.Sleep(time.Until(p.due)) //nolint:forbidigo // it is the delay of the link
			_, _ = device.Write(p.data)
		}
	}()
}

// discard reads a frame, and returns its first four bytes and its size. The kernel drops the rest without a copy.
func discard(c net.Conn) (head [8]byte, size int, err error) {
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return head, 0, err
	}
	size = int(binary.BigEndian.Uint32(head[:]))
	left := size - 4
	waitErr := must(c.(*net.TCPConn).SyscallConn()).Read(func(fd uintptr) bool {
		for left > 0 {
			n, _, failure := unix.Recvfrom(int(fd), zeros[:min(left, frameSize)], unix.MSG_TRUNC)
			switch {
			case failure == unix.EAGAIN:
				return false
			case failure != nil || n == 0:
				err = io.ErrUnexpectedEOF
				return true
			}
			left -= n
		}
		return true
	})
	if waitErr != nil {
		err = waitErr
	}
	return head, size, err
}

// startSimulatedBroker returns the port of a broker with a large response to each small request, and the reverse.
// The default socket buffers of a real broker would limit a long link before tiergate's do.
func startSimulatedBroker(b *testing.B) (port string) {
	l := must(net.Listen("tcp4", ":0"))
	b.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				for _, size, err := discard(c); err == nil; _, size, err = discard(c) {
					body := zeros[:16]
					if size < frameSize {
						body = zeros
					}
					head := binary.BigEndian.AppendUint64(nil, uint64(4+len(body))<<32) // the correlation id is 0
					_, _ = (&net.Buffers{head, body}).WriteTo(c)
				}
			}()
		}
	}()
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port
}

// startBetween starts a tiergate in front of the simulated broker. It returns a port that leads there directly.
// The next port leads there over the long link.
func startBetween(b *testing.B, build target, brokerPort string) (port int) {
	bootstrap, address, err := raw.StartServer(b.Context())
	check(b, err)
	b.Cleanup(bootstrap.Kill)
	port = must(kafka.FreePorts(2))[0]
	config := fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlimits: %s\n", address, build.limits) +
		"listeners:\n- name: clients\n  direct:\n" +
		fmt.Sprintf("    0.0.0.0:%d: %s:%s\n", port, near, brokerPort) +
		fmt.Sprintf("    0.0.0.0:%d: %s:%s\n", port+1, far, brokerPort)
	g := must(gate.Start(b.Context(), gate.Options{Binary: build.binary, Folder: b.TempDir(), Config: config}))
	b.Cleanup(g.Kill)
	return port
}

// BenchmarkLongLink moves large frames on one connection over a long link, with the limit and without it.
// An iteration is one frame through each build.
func BenchmarkLongLink(b *testing.B) {
	brokerPort := startSimulatedBroker(b)
	mirror(b)
	unlimited := target{name: "without the limit", binary: thisBuild().binary, limits: "{max_socket_buffer_bytes: 0}"}
	builds := append([]target{unlimited, thisBuild()}, baselines()...)
	var ports []int
	for _, build := range builds {
		ports = append(ports, startBetween(b, build, brokerPort))
	}
	fetch, produce := frame(fetchRequest(frameSize)), frame(produceRequest(zeros))
	for _, test := range []struct {
		name, host string
		portOffset int
		request    []byte
	}{
		{"far broker/Fetch", near, 1, fetch},
		{"far broker/Produce", near, 1, produce},
		{"far client/Fetch", far, 0, fetch},
		{"far client/Produce", far, 0, produce},
	} {
		b.Run(test.name, func(b *testing.B) {
			var conns []net.Conn
			for _, port := range ports {
				conn := must(net.Dial("tcp", net.JoinHostPort(test.host, strconv.Itoa(port+test.portOffset))))
				defer conn.Close()
				check(b, conn.SetDeadline(time.Now().Add(10*time.Minute)))
				conns = append(conns, conn)
			}
			rates := make([][]float64, len(conns))
			for b.Loop() {
				for i, conn := range conns {
					began := time.Now()
					must(conn.Write(test.request))
					_, _, err := discard(conn)
					check(b, err)
					rates[i] = append(rates[i], frameSize/1e6/time.Since(began).Seconds())
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(rates[1]), "MB/s")
			for i, build := range builds {
				b.Logf("%-20s %4.0f MB/s, %s times the rate without the limit", build.name, median(rates[i]), ratio(rates[i], rates[0]))
			}
		})
	}
}
