// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"tiergate/loadtest/rig/kafka"
)

// clientProgram is a process that runs clients.
type clientProgram struct {
	// name is that of its log.
	name    string
	cmd     *exec.Cmd
	clients []*client
	// input returns what the program must read to send a record of the schedule. It is nil if the program reads nothing.
	input func(number int) string
	// progress takes a line of the program's output, and reports whether it understood it. Other lines go to the log.
	progress func(line string) bool
}

// startProgram runs a program until the scene ends.
func (s *scene) startProgram(ctx context.Context, p clientProgram) error {
	log, err := os.Create(filepath.Join(s.dir, p.name+".log"))
	if err != nil {
		return err
	}
	output, writer := io.Pipe()
	s.group.Go(func() {
		defer log.Close()
		defer output.Close() // After an overlong line, the program's writes fail instead of blocking.
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			if !p.progress(lines.Text()) {
				fmt.Fprintln(log, lines.Text())
			}
		}
	})
	process, err := s.execute(ctx, p, writer)
	if err != nil {
		_ = writer.Close()
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	s.processes = append(s.processes, process)
	s.group.Go(func() {
		defer writer.Close()
		select {
		case <-ctx.Done():
			process.Kill()
		case <-process.Done():
			for _, c := range p.clients {
				c.fail("the program ended; see %s", log.Name())
			}
		}
	})
	return nil
}

// execute starts the process of a program, and feeds it.
func (s *scene) execute(ctx context.Context, p clientProgram, output io.Writer) (*kafka.Process, error) {
	cmd := s.hosts.wrap(p.cmd)
	cmd.Stdout = output
	cmd.Stderr = output
	if p.input != nil {
		input, err := cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
		s.group.Go(func() {
			s.schedule.follow(ctx, func(number int) error {
				_, err := io.WriteString(input, p.input(number))
				return err
			})
		})
	}
	return kafka.StartProcess(cmd)
}
