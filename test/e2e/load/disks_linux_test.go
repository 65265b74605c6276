// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sys/unix"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const mebibyte = 1 << 20

// onSmallDisk starts a broker in a mount namespace in which its log directory is a tmpfs of 1,200 MiB.
var onSmallDisk = []string{
	"unshare", "--user", "--map-root-user", "--mount", "sh", "-c",
	`mkdir disk && mount -t tmpfs -o size=1200m small disk && cp -a logs/. disk && mount --bind disk logs && exec "$@"`, "sh",
}

// smallDisk is a path that leads to the log directory of such a broker from outside its namespace.
type smallDisk string

func diskOf(n *kafka.Node) smallDisk {
	return smallDisk(filepath.Join("/proc", strconv.Itoa(n.PID()), "root", n.DataDir()))
}

func (d smallDisk) free() (int64, error) {
	var fs unix.Statfs_t
	err := unix.Statfs(string(d), &fs)
	return int64(fs.Bavail) * int64(fs.Bsize), err
}

// leave changes the size of a file of its own, so that the disk has this many bytes free.
func (d smallDisk) leave(bytes int64) error {
	filler, err := os.Create(filepath.Join(string(d), "filler"))
	if err != nil {
		return err
	}
	defer filler.Close()
	free, err := d.free()
	if err != nil {
		return err
	}
	return unix.Fallocate(int(filler.Fd()), 0, 0, free-bytes)
}

// lowestDuring returns the least free space that the disk had while f ran.
func (d smallDisk) lowestDuring(t *testing.T, f func()) int64 {
	lowest, err := d.free()
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			if free, err := d.free(); err == nil {
				lowest = min(lowest, free)
			}
		}
	})
	f()
	cancel()
	wg.Wait()
	t.Logf("the disk had at least %d MiB free", lowest/mebibyte)
	return lowest
}

// Every topic has a replica on the fullest disk, and the brokers keep deleted topics for a minute, as by default.
func TestSmallDisks(t *testing.T) {
	stand.Tier(t, stand.Suite)
	s := startSecured(t, kafka.TieredStorageOn, "3", onSmallDisk...)
	must(t, security.AllowCluster(t.Context(), s.Cluster, "operator", kadm.OpDescribe))
	s.allow(t, "operator", kadm.OpDelete)
	s.allowTenant(t)
	disk := diskOf(s.Node(1))
	withFree := func(mebibytes int64, name string, f func(t *testing.T)) {
		t.Run(fmt.Sprintf("%d MiB, %s", mebibytes, name), func(t *testing.T) {
			must(t, disk.leave(mebibytes*mebibyte))
			f(t)
			for _, n := range s.Nodes() {
				if !n.Running() {
					t.Fatalf("broker %d is down\n%s", n.NodeID(), n.LogTail())
				}
			}
		})
	}

	withFree(60, "refused", func(t *testing.T) {
		o := s.run(t, "operator", "quick")
		o.want(t, 1, `the run needs to write .* with 3 replicas, but its limit is 2.0 MiB`,
			`the fullest disk has (59.9|60.0) MiB free \(\S+ of broker 1\); free some space`)
		if strings.Contains(o.printed, "creating topic") {
			t.Error("the run had begun before it was refused")
		}
		s.run(t, "operator", "quick", "--write-limit", "1GiB").want(t, 1, "more than half of the free space")
	})

	withFree(60, "tenant", func(t *testing.T) {
		s.run(t, "tenant", "quick").want(t, 1, "lacks these ACLs on topic load-quick.* set --prefix")
		lowest := disk.lowestDuring(t, func() {
			s.run(t, "tenant", "quick", "--prefix", tenantPrefix).want(t, 0, "Passed",
				"writes at most 40.0 MiB, or 120 MiB with 3 replicas.* lacks the ACL DESCRIBE on the cluster.* creating topic team-a.quick")
		})
		if lowest < 20*mebibyte {
			t.Error("the run took more than 40 MiB")
		}
	})

	// Files that are removed during the next run would hide what it writes.
	must(t, kafka.Poll(t.Context(), "the removal of deleted topics", func(context.Context) error {
		if found, _ := filepath.Glob(filepath.Join(string(disk), "*-delete")); len(found) > 0 {
			return fmt.Errorf("%d partitions are left", len(found))
		}
		return nil
	}))

	withFree(1000, "result", func(t *testing.T) {
		lowest := disk.lowestDuring(t, func() {
			s.run(t, "operator", "quick").want(t, 0, "Passed", "turns of phase maximum ended early",
				`writes at most 33\.\d MiB.*a tenth of the free space.* of broker 1\).* creating topic load-quick`)
		})
		if lowest < 965*mebibyte {
			t.Error("the run took more than it had announced")
		}
	})

	withFree(1000, "another writer", func(t *testing.T) {
		file := s.write(t, "long.yaml", `name: long
targets: [{kind: direct}]
phases: [{name: p, duration: 5m, workloads: [{name: long, kind: produce, rate: 10, partitions: 1, in_flight: 100}]}]`)
		filled := make(chan error)
		go func() {
			err := kafka.Poll(t.Context(), "the run's topic", func(context.Context) error {
				if found, _ := filepath.Glob(filepath.Join(string(disk), "load-long-*")); len(found) == 0 {
					return os.ErrNotExist
				}
				return nil
			})
			if err == nil {
				err = disk.leave(300 * mebibyte)
			}
			filled <- err
		}()
		s.run(t, "operator", file).want(t, 1, `the run stopped writing, because a disk has only \d+ MiB free \(\S+ of broker 1\)`)
		must(t, <-filled)
	})

	withFree(1000, "groups and transactions of a tenant", func(t *testing.T) {
		file := s.write(t, "tenant.yaml", `name: tenant
topics: [{name: history, records: 100}]
targets: [{kind: tiergate}]
phases:
  - name: p
    duration: 3s
    workloads:
      - {kind: group-churn, rate: 50, partitions: 2, in_flight: 500}
      - {kind: produce-consume, rate: 50, partitions: 2, in_flight: 500, transaction: 10}
      - {kind: consume, topic: history, consume_rate: 100}`)
		s.run(t, "tenant", file, "--prefix", tenantPrefix).want(t, 0, "creating topic team-a.history", "Passed")
	})
}

// keepSegments links the segments of the run's topics until the test ends, so that deleting them frees no space.
func (d smallDisk) keepSegments(t *testing.T) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); t.Context().Err() == nil; <-tick {
			segments, _ := filepath.Glob(filepath.Join(string(d), "load-*", "*.log"))
			for _, segment := range segments {
				// This fails if the link exists already, or if the segment has gone.
				_ = os.Link(segment, filepath.Join(string(d), "kept-"+filepath.Base(filepath.Dir(segment))))
			}
		}
	})
}

// These runs plan to write more than their limit and more than half of the disk, but not at one time.
func TestSoakOnSmallDisks(t *testing.T) {
	stand.Tier(t, stand.Suite)
	s := startSecured(t, kafka.TieredStorageOn, "3", onSmallDisk...)
	must(t, security.AllowCluster(t.Context(), s.Cluster, "operator", kadm.OpDescribe))
	s.allow(t, "operator", kadm.OpDelete)
	disk := diskOf(s.Node(1))
	soak := func(t *testing.T, phase, workload string) string {
		must(t, disk.leave(100*mebibyte))
		return s.write(t, "soak.yaml", fmt.Sprintf(`name: soak
targets: [{kind: tiergate}]
phases: [{name: p, %s, workloads: [{kind: produce, partitions: 2, in_flight: 1000, %s}]}]`, phase, workload))
	}

	t.Run("the room does not come back", func(t *testing.T) {
		file := soak(t, "rounds: 100, duration: 2s", `rate: 300, configs: {file.delete.delay.ms: "0"}`)
		disk.keepSegments(t)
		lowest := disk.lowestDuring(t, func() {
			s.run(t, "operator", file).want(t, 1, "the room of deleted topics has not come back")
		})
		if lowest < 90*mebibyte {
			t.Error("the run took more than a tenth of the free space")
		}
	})

	t.Run("the room comes back", func(t *testing.T) {
		file := soak(t, "rounds: 12, duration: 11s", `rate: 140, configs: {remote.storage.enable: "true"}`)
		s.run(t, "load", file, "--write-limit", "14MiB").want(t, 1, `the run needs to write 2\d\.\d MiB`)
		lowest := disk.lowestDuring(t, func() {
			s.run(t, "operator", file, "--write-limit", "14MiB").want(t, 0, "on the disks at one time", "Passed")
		})
		if lowest < 85*mebibyte {
			t.Error("the run took more than its limit")
		}
	})
}

// allowTenant gives the user "tenant" ACLs for its own topics, groups and transactional ids, and for nothing else.
func (s *secured) allowTenant(t *testing.T) {
	prefixed := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:tenant").AllowHosts("*").ResourcePatternType(kadm.ACLPatternPrefixed)
	}
	for _, acls := range []*kadm.ACLBuilder{
		prefixed().Topics(tenantPrefix).Operations(kadm.OpCreate, kadm.OpDelete, kadm.OpDescribeConfigs, kadm.OpRead, kadm.OpWrite),
		prefixed().Groups(tenantPrefix).Operations(kadm.OpRead),
		prefixed().TransactionalIDs(tenantPrefix).Operations(kadm.OpWrite),
	} {
		created, err := s.Admin().CreateACLs(t.Context(), acls)
		must(t, err)
		for _, one := range created {
			must(t, one.Err)
		}
	}
	s.awaitACLs(t, "tenant")
}
