// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clients

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"tiergate/loadtest/rig/kafka"
)

// installer makes the program of a client in a version.
type installer func(ctx context.Context, version string) (program, error)

// installTimeout bounds one command that installs. Most of its time is a download or a compiler.
const installTimeout = 15 * time.Minute

// run runs a command in a folder. missing says what to install where the command does not exist.
func run(ctx context.Context, folder, missing, name string, args ...string) error {
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("%s is not in PATH: install %s", name, missing)
	}
	return kafka.Download(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, installTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir = folder
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", cmd, err, out)
		}
		return nil
	})
}

// once runs install in a new folder of the cache, unless it succeeded there before.
func once(name string, install func(folder string) error) (string, error) {
	folder, err := cache(name)
	if err != nil {
		return "", err
	}
	done := filepath.Join(folder, ".installed")
	if _, err := os.Stat(done); err == nil {
		return folder, nil
	}
	if err := errors.Join(os.RemoveAll(folder), os.MkdirAll(folder, 0o755)); err != nil { // what a failed one left
		return "", err
	}
	if err := install(folder); err != nil {
		return "", err
	}
	return folder, os.WriteFile(done, nil, 0o644)
}

// onceFor is once for each content of the files.
func onceFor(name string, files []string, install func(folder string) error) (string, error) {
	sum := sha256.New()
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		sum.Write(text)
	}
	return once(fmt.Sprintf("%s-%x", name, sum.Sum(nil)[:6]), install)
}

// python makes a virtual environment for each requirement: two are versions of one package.
func python(name, script string) installer {
	return func(ctx context.Context, version string) (program, error) {
		const missing = "Python 3.15 with venv (on Debian or Ubuntu: apt-get install python3-venv)"
		folder, err := source()
		if err != nil {
			return program{}, err
		}
		venv, err := once("python-"+name+"-"+version, func(venv string) error {
			if err := run(ctx, venv, missing, "python3", "-m", "venv", "--clear", venv); err != nil {
				return err
			}
			return run(ctx, venv, missing, filepath.Join(venv, "bin", "python"), "-m", "pip", "install", "-q", name+"=="+version)
		})
		return program{
			args: []string{filepath.Join(venv, "bin", "python"), filepath.Join(folder, "python", script)},
			env:  []string{"PYTHONDONTWRITEBYTECODE=1"},
		}, err
	}
}

// node installs all packages of package.json beside copies of the scripts.
func node(script string) installer {
	return func(ctx context.Context, _ string) (program, error) {
		sources, err := source()
		if err != nil {
			return program{}, err
		}
		files, err := filepath.Glob(filepath.Join(sources, "node", "*.js*"))
		if err != nil {
			return program{}, err
		}
		folder, err := onceFor("node", files, func(folder string) error {
			if err := os.CopyFS(folder, os.DirFS(filepath.Join(sources, "node"))); err != nil {
				return err
			}
			return run(ctx, folder, "Node.js 26 or later with npm", "npm", "install", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts")
		})
		return program{args: []string{"node", filepath.Join(folder, script)}}, err
	}
}

// golang builds one command of the module in testdata/go.
func golang(command string) installer {
	return func(ctx context.Context, _ string) (program, error) {
		sources, err := source()
		if err != nil {
			return program{}, err
		}
		folder, err := cache("go")
		if err != nil {
			return program{}, err
		}
		binary := filepath.Join(folder, command)
		return program{args: []string{binary}}, run(ctx, filepath.Join(sources, "go"), "Go", "go", "build", "-o", binary, "./"+command)
	}
}

// rust builds the package in testdata/rust.
func rust(ctx context.Context, _ string) (program, error) {
	sources, err := source()
	if err != nil {
		return program{}, err
	}
	folder, err := cache("rust")
	if err != nil {
		return program{}, err
	}
	return program{args: []string{filepath.Join(folder, "debug", "clients")}}, run(ctx, filepath.Join(sources, "rust"), "Rust with Cargo",
		"cargo", "build", "-q", "--locked", "--target-dir", folder)
}

// kcat unpacks Debian's packages, which needs no privileges, unless kcat is installed.
func kcat(ctx context.Context, version string) (program, error) {
	sources, err := source()
	if err != nil {
		return program{}, err
	}
	p := program{args: []string{"sh", filepath.Join(sources, "debian", "kcat.sh")}}
	if _, err := exec.LookPath("kcat"); err == nil {
		return p, nil
	}
	folder, err := once("kcat-"+version, func(folder string) error {
		const missing = "kcat (on Debian or Ubuntu: apt-get install kcat)"
		if err := run(ctx, folder, missing, "apt-get", "download", "kcat", "librdkafka1", "libyajl2"); err != nil {
			return fmt.Errorf("install %s: %w", missing, err)
		}
		return run(ctx, folder, missing, "sh", "-c", `for package in *.deb; do dpkg -x "$package" . || exit 1; done; mv usr/lib/*/*.so* usr/lib`)
	})
	p.env = []string{"PATH=" + filepath.Join(folder, "usr", "bin") + ":" + os.Getenv("PATH"), "LD_LIBRARY_PATH=" + filepath.Join(folder, "usr", "lib")}
	return p, err
}
