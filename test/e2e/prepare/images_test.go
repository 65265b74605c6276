// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// dockerWrapper runs the program with which Apache's image writes server.properties and formats the log directories.
// It returns the path of that file.
func (l *unprivilegedLab) dockerWrapper(jars kafka.Jars, mounted string, variables map[string]string) (string, kafka.Result) {
	l.T.Helper()
	mountedDir := l.T.TempDir()
	finalDir := l.T.TempDir()
	l.Must(os.WriteFile(filepath.Join(mountedDir, "server.properties"), []byte(mounted), 0o644))
	tool := kafka.Tool{
		Class: "kafka.docker.KafkaDockerWrapper",
		Args:  []string{"setup", "-D", l.T.TempDir(), "-M", mountedDir, "-F", finalDir},
	}
	for name, value := range variables {
		tool.Env = append(tool.Env, name+"="+value)
	}
	result, err := jars.Run(l.Ctx, tool)
	l.Must(err)
	return filepath.Join(finalDir, "server.properties"), result
}

// loadProperties returns what Kafka reads from a file.
func (l *unprivilegedLab) loadProperties(jars kafka.Jars, file string) map[string]string {
	l.T.Helper()
	source, err := filepath.Abs("testdata/PrintProperties.java")
	l.Must(err)
	result, err := jars.Run(l.Ctx, kafka.Tool{Class: source, Args: []string{file}})
	if err != nil || result.ExitCode != 0 {
		l.T.Fatal(err, result)
	}
	query, err := url.ParseQuery(result.Stdout)
	l.Must(err)
	loaded := map[string]string{}
	for key := range query {
		loaded[key] = query.Get(key)
	}
	return loaded
}

// TestDockerWrapper verifies the sample with which the package brokerfile tests its rules for variables.
func TestDockerWrapper(t *testing.T) {
	stand.Tier(t, stand.Release)
	l := newLab(t)
	var sample struct {
		Mounted               string
		Variables, Properties map[string]string
	}
	content, err := os.ReadFile("../../../cmd/tiergate/broker/brokerfile/testdata/apache.json")
	l.Must(err)
	l.Must(json.Unmarshal(content, &sample))
	jars, err := kafka.Fetch(l.Ctx, kafka.Kafka41, nil)
	l.Must(err)
	sample.Variables["LC_ALL"] = "C.UTF-8" // the image has a UTF-8 locale
	// Without CLUSTER_ID, the wrapper fails after it has written the file, and formats nothing.
	file, _ := l.dockerWrapper(jars, sample.Mounted, sample.Variables)
	if got := l.loadProperties(jars, file); !maps.Equal(got, sample.Properties) {
		t.Errorf("Kafka writes\n%q, and the sample has\n%q", got, sample.Properties)
	}
}

func TestImagesAndCordons(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka43, 2)
	stand.Stage(l, "variables", configuredByVariables)
	l.StopNode(2)
	l.twoLogDirs(2)
	l.WipeNode(2)
	l.StartNode(2)
	stand.Stage(l, "two plans and a cordoned log directory", cordonedPlans)
}

func fourLogs() shapes {
	local := logs()["local"]
	return shapes{"a": local, "b": local, "c": local, "d": local}
}

// configuredByVariables replaces the volume of a broker whose node id a shell command computes.
func configuredByVariables(l *unprivilegedLab) {
	n := l.Node(2)
	topics := l.build(fourLogs(), "", 1, 2)
	written := l.loadProperties(l.Jars(), n.PropertiesPath())
	variables := map[string]string{"CLUSTER_ID": l.ClusterID()}
	for key, value := range written {
		variables["KAFKA_"+strings.ToUpper(strings.NewReplacer(".", "_", "_", "__", "-", "___").Replace(key))] = value
	}
	for name, value := range variables {
		if name != "KAFKA_NODE_ID" && name != "KAFKA_BROKER_ID" {
			l.T.Setenv(name, value)
		}
	}
	start := func(flags ...string) *process {
		return l.start(append([]string{"prepare", "--image=apache", "-b", l.Node(1).Address(), "--min-saving=1"}, flags...)...)
	}
	refused := func(want string, flags ...string) {
		if out := start(flags...).wait(1); !strings.Contains(out, want) {
			l.T.Errorf("%v: %q is not in the output", flags, want)
		}
	}

	l.Must(n.Stop(l.Ctx))
	refused("inside another", "--node-id=2", "--log-dir", n.DataDir()+"/data")
	l.Must(os.RemoveAll(n.DataDir()))
	l.Must(os.Mkdir(n.DataDir(), 0o755))
	if os.Geteuid() == 0 {
		l.Must(os.Chown(n.DataDir(), nobody, nobody))
	}
	refused("give --node-id")
	refused("node 0 has no replicas", "--node-id=0", "--override=node.id=2")
	res := start("--node-id=0", "--node-id-offset=2", "--json").result(0)

	if _, result := l.dockerWrapper(l.Jars(), "", variables); result.ExitCode != 0 {
		l.T.Fatal(result)
	}
	l.Must(n.Start(l.Ctx))
	l.startsAt(2, res, topics)
	l.leadsRight(2, topics)
	l.deleteAll(topics)
}

// cordonedPlans cordons the log directory that tiergate would pick first. The config is dynamic, so the broker's file lacks it.
func cordonedPlans(l *unprivilegedLab) {
	topics := l.onNode1(fourLogs())
	cordoned := l.Node(2).DataDir() + "/a"
	inA, _ := filepath.Glob(cordoned + "/*-[0-9]*")
	if inB, _ := filepath.Glob(l.Node(2).DataDir() + "/b/*-[0-9]*"); len(inB) < len(inA) {
		cordoned = l.Node(2).DataDir() + "/b"
	}
	l.cordon(2, cordoned)

	const row = `{"topic": "planned-%s", "partition": 0, "replicas": [1, 2]}`
	first := l.file("first.json", fmt.Appendf(nil, `{"version": 1, "partitions": [`+row+`,`+row+`]}`, "a", "b"))
	second := l.file("second.json", fmt.Appendf(nil, `{"version": 1, "partitions": [`+row+`,`+row+`]}`, "c", "d"))
	p := l.startPrepare(2, "--plan", first, "--plan", second)
	p.awaitOutput("--reassignment-json-file " + second)
	for line := range strings.Lines(p.Output()) {
		args, isCommand := strings.CutPrefix(strings.TrimSpace(line), "kafka-reassign-partitions.sh ")
		if !isCommand {
			continue
		}
		tool := kafka.Tool{Class: "org.apache.kafka.tools.reassign.ReassignPartitionsCommand", Args: strings.Fields(args)}
		if result, err := l.Jars().Run(l.Ctx, tool); err != nil || result.ExitCode != 0 {
			l.T.Fatal(err, result)
		}
	}
	l.Must(l.AwaitISR(l.Ctx, 2, names(topics)...))
	p.wait(0)
	for _, topic := range topics {
		dirs := l.folders(2, topic.name+"-0")
		if start := topic.localStart(2); start != topic.start || len(dirs) != 1 || filepath.Dir(dirs[0]) == cordoned {
			l.T.Errorf("%s starts at %d in %v; want %d, outside %s", topic.name, start, dirs, topic.start, cordoned)
		}
	}
	l.leadsRight(2, topics)
}

func (l *unprivilegedLab) cordon(node int32, dir string) {
	l.T.Helper()
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(node),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cordoned.log.dirs", Value: &dir}},
	}}
	resp, err := alter.RequestWith(l.Ctx, l.client)
	l.Must(err)
	l.Must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	l.Await("the cordon", func(ctx context.Context) error {
		described, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, l.client.Broker(int(node)))
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(described.Dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return d.IsCordoned }) {
			return fmt.Errorf("version %d of DescribeLogDirs shows none", described.Version)
		}
		return nil
	})
}
