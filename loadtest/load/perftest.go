// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// perfTestJob runs kafka-producer-perf-test or kafka-consumer-perf-test once, with the defaults of
// Java's clients. The measured time is the life of the tool's JVM. Its records count when it ends.
type perfTestJob struct {
	setting
	gauge *gauge
	// rate is the tool's own figure in records per second, which leaves out the start of the JVM.
	rate float64
}

// perfTestTime is roughly how long one of Kafka's tools runs in the built-in scenario, on two cores.
const perfTestTime = 6 * time.Second

// perfTool is one of the two tools.
type perfTool struct {
	class string
	// config is the flag for a file of client properties.
	config string
	// summary matches the tool's result: the number of records, and records per second.
	summary *regexp.Regexp
}

var (
	producerPerfTest = perfTool{"ProducerPerformance", "--producer.config", regexp.MustCompile(`(?m)^(\d+) records sent, ([\d.]+) records/sec .* 50th`)}
	// Its columns are data.consumed.in.nMsg and fetch.nMsg.sec, which leaves out joining the group.
	consumerPerfTest = perfTool{"ConsumerPerformance", "--consumer.config", regexp.MustCompile(`(?m)^(?:[^,\n]+, ){4}(\d+), (?:[^,\n]+, ){4}([\d.]+)\s*$`)}
)

// parse returns the records per second of a tool that was to transfer want records.
func (t perfTool) parse(r kafka.Result, want int) (float64, error) {
	found := t.summary.FindStringSubmatch(r.Stdout)
	if r.ExitCode != 0 || found == nil {
		return 0, fmt.Errorf("%s has no result: %v", t.class, r)
	}
	if found[1] != strconv.Itoa(want) { // The tool exits with 0 even if records are missing.
		return 0, fmt.Errorf("%s counted %s records, want %d: %v", t.class, found[1], want, r)
	}
	return strconv.ParseFloat(found[2], 64)
}

func (j *perfTestJob) prepare(ctx context.Context) error {
	w := &j.spec
	text := fmt.Sprintf("kafka-%s with its defaults, %d records of %s, %d partitions", w.Kind, w.Records, w.RecordSize, w.Partitions)
	if w.TLS {
		text += ", over TLS"
	}
	j.got = j.measure("", text, report.OperationRecords, "", closedLoop)
	j.gauge = j.got.meter.gauge()
	j.gauge.begun = true // its operations begin with the measured time
	if w.Kind == WorkloadProducerPerfTest {
		return j.cluster.createTopic(ctx, Topic{Name: j.topic, Partitions: w.Partitions, Replicas: 1})
	}
	if _, filled := j.cluster.remaining[j.source()]; filled {
		return nil
	}
	if err := j.cluster.createTopic(ctx, Topic{Name: j.source(), Partitions: w.Partitions, Replicas: 1}); err != nil {
		return err
	}
	_, err := j.produce(ctx, j.source(), bootstrapServers(j.cluster.bootstrap))
	return err
}

// source returns the topic that consumers read. Java's producer fills it once, without a proxy, so that its batches are
// those of a Java producer.
func (j *perfTestJob) source() string {
	return fmt.Sprintf("%sperf-test-%d-%d-%d", j.turn.Scenario.prefix, j.spec.Records, int64(j.spec.RecordSize), j.spec.Partitions)
}

func bootstrapServers(addresses []string) string {
	return "bootstrap.servers=" + strings.Join(addresses, ",") + "\n"
}

// run lets the tool finish even after stop is closed. Its records then do not count.
func (j *perfTestJob) run(ctx context.Context, stop <-chan struct{}) (err error) {
	select {
	case <-j.begun:
	case <-stop:
		return nil
	}
	properties := bootstrapServers(j.target.bootstrap)
	if j.spec.TLS {
		trusted, err := filepath.Abs(j.target.work.Certificate)
		if err != nil {
			return err
		}
		// All proxies use the same cipher suite, as in the workloads of frames.
		properties += "security.protocol=SSL\nssl.cipher.suites=TLS_AES_128_GCM_SHA256\nssl.truststore.type=PEM\n" +
			"ssl.truststore.location=" + filepath.ToSlash(trusted) + "\n"
	}
	if j.spec.Kind == WorkloadProducerPerfTest {
		j.rate, err = j.produce(ctx, j.topic, properties)
	} else {
		j.rate, err = j.start(ctx, consumerPerfTest, properties, "--topic", j.source(), "--messages", strconv.Itoa(j.spec.Records),
			"--bootstrap-server", strings.Join(j.target.bootstrap, ","), "--group", j.topic)
	}
	if err == nil {
		j.gauge.add(time.Now(), j.spec.Records, j.spec.Records*int(j.spec.RecordSize))
	}
	return err
}

func (j *perfTestJob) produce(ctx context.Context, topic, properties string) (rate float64, err error) {
	return j.start(ctx, producerPerfTest, properties, "--topic", topic, "--num-records", strconv.Itoa(j.spec.Records),
		"--record-size", strconv.Itoa(int(j.spec.RecordSize)), "--throughput", "-1")
}

// start runs a tool to its end, and returns its records per second.
func (j *perfTestJob) start(ctx context.Context, t perfTool, properties string, args ...string) (float64, error) {
	file, err := filepath.Abs(filepath.Join(j.target.folder, "client.properties")) // The tool runs in another directory.
	if err == nil {
		err = os.WriteFile(file, []byte(properties), 0o600)
	}
	if err != nil {
		return 0, err
	}
	result, err := j.cluster.real.Jars().Run(ctx, kafka.Tool{
		Class: "org.apache.kafka.tools." + t.class, Args: slices.Concat(args, []string{t.config, file}),
		// The heap and the compilers are those of Kafka's scripts. The locale is fixed, because it decides how numbers
		// are printed.
		JVM: []string{"-Xmx512m", "-XX:TieredStopAtLevel=4", "-Duser.language=en", "-Duser.country=US"},
	})
	if err != nil {
		return 0, err
	}
	return t.parse(result, j.spec.Records)
}

// finish compares the producer's count with the broker's.
func (j *perfTestJob) finish(ctx context.Context) error {
	if j.spec.Kind != WorkloadProducerPerfTest || j.rate == 0 {
		return nil
	}
	ends, err := j.cluster.endOffsets(ctx, j.topic)
	sum := int64(0)
	for _, end := range ends {
		sum += end
	}
	if err == nil && sum != int64(j.spec.Records) {
		err = fmt.Errorf("topic %s has %d records, want %d", j.topic, sum, j.spec.Records)
	}
	return err
}

// figures returns the tool's own rate and throughput.
func (j *perfTestJob) figures(*watch, *report.Round) map[report.Figure]float64 {
	if j.rate == 0 {
		return nil
	}
	return map[report.Figure]float64{report.FigureRate: j.rate, report.FigureThroughput: j.rate * float64(j.spec.RecordSize)}
}

func (j *perfTestJob) close(ctx context.Context) {
	if j.spec.Kind == WorkloadProducerPerfTest {
		j.cluster.deleteTopics(ctx, j.topic)
	}
}
