// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

// manualPage is the text of docs/clients.md.
type manualPage string

// section returns the text below a heading.
func (p manualPage) section(t *testing.T, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(string(p), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("the page has no section %q", heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// block returns the first block of a language below a heading.
func (p manualPage) block(t *testing.T, heading, language string) string {
	t.Helper()
	match := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(p.section(t, heading))
	if match == nil {
		t.Fatalf("the section %q has no block of %s", heading, language)
	}
	return match[1]
}

// linked returns a file of the directory examples to which the page links.
func (p manualPage) linked(t *testing.T, name string) string {
	t.Helper()
	if !strings.Contains(string(p), "(../examples/"+name+")") {
		t.Fatalf("the page has no link to %s", name)
	}
	root, err := kafka.Repository()
	must(t, err)
	source, err := os.ReadFile(filepath.Join(root, "examples", name))
	must(t, err)
	return string(source)
}

// example is a program that the page shows or links to.
type example struct {
	client, version string // Without a version, the client's first release runs.
	file, source    string
	output          string
	// refusal is the error of a broker for the client's version of ListOffsets. It is empty if the client has version 11.
	refusal string
}

func (p manualPage) examples(t *testing.T) []example {
	t.Helper()
	const librdkafka, kafkaText = "API version not supported", "The version of API is not supported"
	output, java := p.block(t, "Request -6", "text"), p.block(t, "Java", "java")
	olderJava := strings.Replace(java, "earliestPendingUpload()", "forTimestamp(-6)", 1)
	// Without the comparison, KafkaJS prints the end of the empty partition, as the page warns.
	kafkaJS := p.linked(t, "kafkajs.mjs")
	withoutComparison := strings.Replace(kafkaJS, "BigInt(offset) >= BigInt(end)", "offset === '-1'", 1)
	const reading = "Read the pending records"
	return []example{
		{"kafka-clients", "", "PendingUpload.java", java, output, ""},
		{"kafka-clients", kafka.Kafka39, "PendingUpload.java", olderJava, output, kafkaText},
		{"confluent-kafka", "", "pending_upload.py", p.block(t, "Python", "python"), output, librdkafka},
		{"github.com/twmb/franz-go", "", "main.go", p.linked(t, "franz-go.go"), output, ""},
		{"github.com/IBM/sarama", "", "main.go", p.linked(t, "sarama.go"), output, kafkaText},
		{"github.com/segmentio/kafka-go", "", "main.go", p.linked(t, "kafka-go.go"), output, "Unsupported Version"},
		{"kafkajs", "", "pending-upload.mjs", kafkaJS, output, kafkaText},
		{"kafkajs", "", "trap.mjs", withoutComparison, strings.Replace(output, "no offset", "0", 1), kafkaText},
		{"kcat", "", "example.sh", p.block(t, "kcat", "sh"), p.block(t, "kcat", "text"), librdkafka},
		{"kcat", "", "read.sh", p.block(t, reading, "sh"), p.block(t, reading, "text"), librdkafka},
	}
}

// refusingCall is a program with a call that refuses -6 itself.
type refusingCall struct{ call, client, version, file, source string }

var refusingCalls = []refusingCall{
	{"KafkaConsumer.offsetsForTimes", "kafka-clients", "", "Refused.java", `
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

class Refused {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", "127.0.0.1:9192");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.offsetsForTimes(Map.of(new TopicPartition("orders", 0), -6L));
        }
    }
}`},
	{"AdminClient.list_offsets", "confluent-kafka", "", "refused.py", `
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
admin = AdminClient({"bootstrap.servers": "127.0.0.1:9192"})
for future in admin.list_offsets({TopicPartition("orders", 0): OffsetSpec.for_timestamp(-6)}).values():
    future.result()`},
	{"KafkaConsumer.offsets_for_times", "kafka-python", "2.0.3", "refused.py", kafkaPythonConsumer},
	{"KafkaConsumer.offsets_for_times", "kafka-python", "3.", "refused.py", kafkaPythonConsumer},
	{"KafkaAdminClient.list_partition_offsets", "kafka-python", "3.", "refused.py", `
from kafka import KafkaAdminClient, TopicPartition
KafkaAdminClient(bootstrap_servers="127.0.0.1:9192").list_partition_offsets({TopicPartition("orders", 0): -6})`},
	{"AIOKafkaConsumer.offsets_for_times", "aiokafka", "", "refused.py", `
import asyncio
from aiokafka import AIOKafkaConsumer, TopicPartition
async def main():
    async with AIOKafkaConsumer(bootstrap_servers="127.0.0.1:9192") as consumer:
        await consumer.offsets_for_times({TopicPartition("orders", 0): -6})
asyncio.run(main())`},
}

const kafkaPythonConsumer = `
from kafka import KafkaConsumer, TopicPartition
KafkaConsumer(bootstrap_servers="127.0.0.1:9192", api_version=(2, 1)).offsets_for_times({TopicPartition("orders", 0): -6})`

// TestRequestingPageOnOlderBrokers has the other two ways in which tiergate computes -6. TestMatrix has Kafka 4.1.
func TestRequestingPageOnOlderBrokers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range []string{kafka.Kafka38, kafka.Kafka39} {
		t.Run(version, func(t *testing.T) { newRig(t, t.Context(), version).testRequestingPage(t) })
	}
}

// testRequestingPage runs the programs of docs/clients.md. Only the addresses, the topic and the offset are
// replaced. It adds a partition to the tiered topic, so it must run after the other clients.
func (s *rig) testRequestingPage(t *testing.T) {
	root, err := kafka.Repository()
	must(t, err)
	text, err := os.ReadFile(filepath.Join(root, "docs", "clients.md"))
	must(t, err)
	page := manualPage(text)
	s.addEmptyPartition(t)
	proxy, broker := s.serve(t, page.block(t, "Request -6", "sh")), s.cluster.Node(nodeID)

	for _, e := range page.examples(t) {
		t.Run(strings.TrimSpace(e.client+" "+e.version)+" "+e.file, func(t *testing.T) {
			client := findClient(t, e.client, e.version)
			want := sortedLines(s.adapt(e.output, ""))
			if r := s.runScript(t, client, e.file, e.source, proxy); r.ExitCode != 0 || !slices.Equal(sortedLines(r.Stdout), want) {
				t.Errorf("%v\nwant %q", r, want)
			}
			// Older brokers take -6 for a time.
			if e.refusal == "" || !stand.Includes(stand.Suite) || !kafka.AtLeast(broker.Version(), 3, 9) {
				return
			}
			r := s.runScript(t, client, e.file, e.source, broker.Address())
			if r.ExitCode == 0 || !strings.Contains(r.Stderr, e.refusal) || !strings.Contains(page.section(t, "Errors"), "`"+e.refusal+"`") {
				t.Errorf("directly: %v\nwant %q, also on the page", r, e.refusal)
			}
		})
	}
	for _, c := range refusingCalls {
		t.Run(strings.TrimSpace(c.call+" "+c.version), func(t *testing.T) {
			stand.Tier(t, stand.Suite)
			row := regexp.MustCompile("`" + regexp.QuoteMeta(c.call) + "` \\| `(.+)` \\|").FindStringSubmatch(page.section(t, "Calls that refuse -6"))
			if row == nil {
				t.Fatal("the page does not name this call")
			}
			if r := s.runScript(t, findClient(t, c.client, c.version), c.file, c.source, proxy); r.ExitCode == 0 || !strings.Contains(r.Stderr, row[1]) {
				t.Errorf("%v\nwant %q", r, row[1])
			}
		})
	}
}

// addEmptyPartition gives the tiered topic a partition 1, which has no offset for -6.
func (s *rig) addEmptyPartition(t *testing.T) {
	t.Helper()
	admin := s.cluster.Admin()
	added, err := admin.CreatePartitions(t.Context(), 1, s.tiered.Topic)
	must(t, err)
	must(t, added.Error())
	must(t, kafka.Poll(t.Context(), "the leader of the new partition", func(ctx context.Context) error {
		ends, err := admin.ListEndOffsets(ctx, s.tiered.Topic)
		if _, found := ends.Lookup(s.tiered.Topic, 1); err == nil && !found {
			return fmt.Errorf("the partitions are %v", ends)
		}
		return errors.Join(err, ends.Error())
	}))
}

// serve runs the page's `tiergate serve -b` on free ports, and returns its bootstrap address.
func (s *rig) serve(t *testing.T, command string) string {
	t.Helper()
	ports, err := kafka.FreePorts(10) // the admin port, the bootstrap port, and those of the nodes
	must(t, err)
	admin := kafka.Loopback(ports[0])
	args := strings.Fields(strings.Replace(command, "kafka-0:9092", s.cluster.Node(nodeID).Address(), 1))[1:]
	cmd := exec.Command(stand.Binary(), append(args, "--admin", admin, "--port", strconv.Itoa(ports[1]))...)
	cmd.Stderr = t.Output()
	process, err := kafka.StartProcess(cmd)
	must(t, err)
	t.Cleanup(process.Kill)
	must(t, kafka.Poll(t.Context(), "tiergate", func(ctx context.Context) error {
		_, err := gate.Get(ctx, "http://"+admin+"/readyz")
		return err
	}))
	return kafka.Loopback(ports[1])
}

// adapt replaces the page's address, topic and offset with those of the test.
func (s *rig) adapt(text, bootstrap string) string {
	return strings.NewReplacer("127.0.0.1:9192", bootstrap, "orders", s.tiered.Topic, "4200", fmt.Sprint(s.pending)).Replace(text)
}

// runScript runs a source text with a client's library.
func (s *rig) runScript(t *testing.T, client clients.Client, name, source, bootstrap string) kafka.Result {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(file, []byte(s.adapt(source, bootstrap)), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	cmd, err := client.Script(ctx, file)
	must(t, err)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.Dir = &stdout, &stderr, filepath.Dir(file)
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return kafka.Result{Stdout: stdout.String(), Stderr: stderr.String(), ExitCode: cmd.ProcessState.ExitCode()}
}

// findClient returns the first release of a client that begins with version.
func findClient(t *testing.T, name, version string) clients.Client {
	t.Helper()
	all, err := clients.All()
	must(t, err)
	i := slices.IndexFunc(all, func(c clients.Client) bool { return c.Name == name && strings.HasPrefix(c.Version, version) })
	if i < 0 {
		t.Fatalf("no client %s %s", name, version)
	}
	return all[i]
}

// sortedLines is for clients that print the partitions in the order of the broker's response.
func sortedLines(text string) []string { return slices.Sorted(strings.Lines(text)) }
