// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"
)

const (
	// far is this namespace again, after a round trip of farRoundTrip.
	near, far    = "127.0.0.1", "10.9.0.2"
	farRoundTrip = 20 * time.Millisecond
	// frameSize is that of a large request or response: the default of fetch.max.bytes.
	frameSize = 50 << 20
)

var zeros = make([]byte, frameSize)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// mirror delays the packets of a TUN device, and returns them with their addresses exchanged, which
// leaves the checksums valid. Not every kernel has netem.
func mirror(t *testing.T) {
	fd, name := must(unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)), must(unix.NewIfreq("far"))
	name.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, name); err != nil {
		t.Fatal(err)
	}
	device := os.NewFile(uintptr(fd), "far")
	t.Cleanup(func() { device.Close() })
	output(t, "ip", "address", "add", "10.9.0.1/24", "dev", "far")
	output(t, "ip", "link", "set", "far", "mtu", "65000", "txqueuelen", "10000", "up")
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

// startBroker returns the port of a broker with a large response to each small request, and the reverse.
func startBroker(t *testing.T) (port string) {
	l := must(net.Listen("tcp4", ":0"))
	t.Cleanup(func() { l.Close() })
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

func fetch() []byte {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)
}

func produce() []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ProduceRequest{Version: 8, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: zeros}}},
	}}, 0)
}
