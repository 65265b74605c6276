// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"tiergate/internal/program"
	"tiergate/test/kit/stand"
)

func der(v any) asn1.RawValue {
	encoded, err := asn1.Marshal(v)
	if err != nil {
		panic(err)
	}
	return asn1.RawValue{FullBytes: encoded}
}

// explicit wraps a value in the tag [0].
func explicit(v any) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der(v).FullBytes}
}

func pkcs(arcs ...int) asn1.ObjectIdentifier {
	return append(asn1.ObjectIdentifier{1, 2, 840, 113549, 1}, arcs...)
}

// costlyScheme is AES with 10 million iterations of PBKDF2: all that one file may have.
func costlyScheme() pkix.AlgorithmIdentifier {
	return pkix.AlgorithmIdentifier{Algorithm: pkcs(5, 13), Parameters: der([]pkix.AlgorithmIdentifier{
		{Algorithm: pkcs(5, 12), Parameters: der([]any{[]byte("salt"), 10_000_000})},
		{Algorithm: asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 2}, Parameters: der(make([]byte, 16))},
	})}
}

// costlyStore returns PKCS #12 without a MAC, with encrypted parts and encrypted keys that all have costlyScheme.
func costlyStore(parts, keys int) string {
	data := asn1.RawValue{Class: asn1.ClassContextSpecific, Bytes: make([]byte, 16)}
	part := []any{pkcs(7, 6), explicit([]any{0, []any{pkcs(7, 1), costlyScheme(), data}})}
	all := slices.Repeat([]any{part}, parts)
	if keys > 0 {
		key := []any{pkcs(12, 10, 1, 2), explicit([]any{costlyScheme(), data.Bytes})}
		all = append(all, []any{pkcs(7, 1), explicit(der(slices.Repeat([]any{key}, keys)).FullBytes)})
	}
	return string(der([]any{3, []any{pkcs(7, 1), explicit(der(all).FullBytes)}}).FullBytes)
}

// Small files that have crashed a command, or kept it busy for minutes, are read or refused with 10 s of
// processor time and 1 GiB of data. The kernel ends the process at either limit.
func TestBudgetsOfFiles(t *testing.T) {
	stand.Tier(t, stand.CI)
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector needs more time and memory")
	}
	self, _ := os.Executable()
	t.Chdir(t.TempDir())
	if err := os.Symlink(self, "tiergate"); err != nil { // TestMain runs the command of that name
		t.Fatal(err)
	}
	const (
		kerberos = "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=M required useTicketCache=true ticketCache=file;"
		plain    = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
		files    = "config.providers=f\nconfig.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"
		name     = "\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00\x01R\x00\x00\x00\x01a"
		jaas     = "KAFKA_OPTS=-Djava.security.auth.login.config=file"
		keyStore = "security.protocol=SSL\nssl.keystore.location=file\nssl.keystore.password=secret"
		// slowSHA imitates a processor without SHA instructions, on which one derivation of costlyScheme takes many seconds.
		slowSHA = "GODEBUG=cpu.sha=off,cpu.avx2=off"
	)
	var manyKeys, manyNames strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&manyKeys, "key%d=%028d\n", i, i)
	}
	for i := range 1000 {
		fmt.Fprintf(&manyNames, "${f:%sfile:key1}", strings.Repeat("./", i))
	}
	for _, c := range []struct{ file, properties, variable, want string }{
		{"\x05\x04\x00\x00" + name + name + name + strings.Repeat("\x00", 27) + "\x7f\x00\x00\x00", kerberos, "A=", `"file" is not a ticket cache of kinit`},
		{strings.Repeat("\n", 4_000_000) + "include file\n", kerberos, "KRB5_CONFIG=file", "its files have more than 4 MiB together"},
		{costlyStore(100, 0), "security.protocol=SSL\nssl.truststore.location=file", slowSHA, "needs too many iterations"},
		{costlyStore(0, 100), keyStore, slowSHA, "needs too many iterations"},
		{costlyStore(1, 1), keyStore, slowSHA, "needs too many iterations"},
		{manyKeys.String(), files + plain + "sasl.username=" + strings.Repeat("${f:file:key1}", 1000), "A=", "sasl.password is missing"},
		{manyKeys.String(), files + "a.b=" + manyNames.String(), "A=", "from files of 8 MiB together"},
		{strings.Repeat("/* ", 100_000), plain, jaas, "has no section KafkaClient"},
		{"", plain + "sasl.jaas.config=" + strings.Repeat("a/**/", 200_000), "A=", "sasl.jaas.config: invalid text"},
		{"KafkaClient { M required " + strings.Repeat(`a="\1" `, 160_000) + "; };", plain, jaas, "has no username or no password"},
	} {
		saveAs(t, "file", c.file)
		saveAs(t, "client.properties", c.properties)
		saveAs(t, "krb5.conf", "")
		cmd := exec.Command("sh", "-c", "ulimit -t 10 && ulimit -d 1048576 && exec ./tiergate offsets -b 127.0.0.1:1 --timeout 5m --command-config client.properties")
		cmd.Env = append(os.Environ(), "KRB5_CONFIG=krb5.conf", c.variable)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != program.ExitFault || !strings.Contains(string(out), c.want) {
			t.Errorf("got %v and %.300s, want %s", err, out, c.want)
		}
		t.Logf("%s: %v of processor time, %d KiB", c.want, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
	}
}

// One signal, or --timeout, ends a command that waits for a file.
func TestStopWhileFilesAreRead(t *testing.T) {
	stand.Tier(t, stand.CI)
	for _, line := range []string{
		"check", "serve", "init -b 127.0.0.1:1 --command-config", "check -b 127.0.0.1:1 --tls-ca",
		"offsets -b 127.0.0.1:1 --timeout 1s --command-config", "replicas -b 127.0.0.1:1 --timeout 1s --tls-cert",
		"rebuild", "rebuild --timeout 1s", "rebuild server.properties --dry-run --leader-cert", "prepare", "prepare --timeout 1s",
	} {
		pipe := t.TempDir() + "/pipe"
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		soon, signal := context.WithCancel(t.Context())
		var out strings.Builder
		code := make(chan int)
		go func() {
			code <- run(append(strings.Fields(line), pipe), program.Stop{Soon: soon, Now: t.Context()}, &out, &out)
		}()
		writer, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns when the command has opened it
		if err != nil {
			t.Fatal(err)
		}
		want := "time"
		if !strings.Contains(line, "--timeout") {
			want = "stopped"
			signal()
		}
		if got := <-code; got == program.ExitOK || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d, want %q in: %s", line, got, want, out.String())
		}
		writer.Close()
		signal()
	}
}
