// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/tlsfile"
	"tiergate/internal/output"
	"tiergate/upstream/login"
)

// Names returns the files or directories of a key that accepts a list of them. A File holds such a list with one name
// on each line.
func (f File) Names() (names []File) {
	for name := range strings.FieldsFuncSeq(string(f), func(r rune) bool { return r == '\n' }) {
		names = append(names, File(name))
	}
	return names
}

// String returns the name, or the names with commas.
func (f File) String() string { return strings.ReplaceAll(string(f), "\n", ", ") }

func joinFiles(names []File) File {
	return File(output.Join(names, "\n", func(name File) string { return string(name) }))
}

// fileList reads a list, where the key of a file can have one.
func (d *decoder) fileList(path string, n *strictyaml.Node, into *File) bool {
	key := path[strings.LastIndexByte(path, '.')+1:]
	if !slices.Contains([]string{"ca_file", "client_ca_file", "client_crl_file"}, key) || !strictyaml.IsList(n) {
		return false
	}
	var names []File
	d.Value(path, n, &names)
	if len(names) == 0 {
		d.Fault(path, "invalid value (an empty list): want %s, or a list of them", wantFile)
	}
	d.Faulty[path] = d.Faulty[path] || slices.Contains(names, "")
	*into = joinFiles(names)
	return true
}

// ReadAuthorities reads CA certificates from files and directories. If warn is not nil, it is called with a message for
// each entry that is skipped. An error in a file is a *FileFault.
func (p *TLSPasswords) ReadAuthorities(files File, warn func(string)) ([]*x509.Certificate, error) {
	if p.isCommandConfig(files) {
		t, err := p.currentTLS(func(t *login.TLS) bool { return len(t.CAs) > 0 }, warn)
		if err != nil {
			return nil, err
		}
		return t.CAs, nil
	}
	password, err := p.truststore().forTLS()
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for name := range strings.SplitSeq(string(files), "\n") {
		content, isFolder, err := readFileOrFolder(File(name))
		if err != nil {
			return nil, err
		}
		var list []*x509.Certificate
		if isFolder {
			list, err = tlsfile.FolderAuthorities(tlsfile.File{Name: name, Warn: warn}, content)
		} else {
			content[0].Warn = warn
			list, err = tlsfile.Authorities(content[0], password)
		}
		if err != nil {
			return nil, asFileFault(err)
		}
		all = append(all, list...)
	}
	return all, nil
}

// ReadRevocations reads revocation lists from files and directories. Other files in a directory are ignored. The error
// is a *FileFault.
func ReadRevocations(files File) (tlsfile.Revocations, error) {
	var all tlsfile.Revocations
	for _, name := range files.Names() {
		content, isFolder, err := readFileOrFolder(name)
		if err != nil {
			return nil, err
		}
		before := len(all)
		for _, f := range content {
			lists, err := tlsfile.ReadRevocations(f)
			if err != nil && (!isFolder || !errors.Is(err, tlsfile.ErrNoList)) {
				return nil, asFileFault(err)
			}
			all = append(all, lists...)
		}
		if len(all) == before {
			return nil, &FileFault{name, tlsfile.ErrNoList.Error()}
		}
	}
	return all, nil
}

// readFileOrFolder returns one file, or the files of a directory.
func readFileOrFolder(name File) (files []tlsfile.File, isFolder bool, err error) {
	if !tlsfile.IsFolder(string(name)) {
		f, err := readTLSFile(name)
		return []tlsfile.File{f}, false, err
	}
	files, err = tlsfile.ReadFolder(string(name))
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = &FileFault{File(path.Path), "cannot be read: " + path.Err.Error()}
	}
	return files, true, err
}

// notes returns a function that makes notes at a path.
func (d *decoder) notes(path string) func(string) {
	return func(text string) { d.Note(path, text) }
}

func (d *decoder) authorities(path, key string, p *TLSPasswords, file File) {
	if !d.tlsPassword(path, p.truststore(), key) || !d.Given(path+"."+key) {
		return
	}
	if _, err := p.ReadAuthorities(file, d.notes(path+"."+key)); err != nil {
		d.Fault(path+"."+key, "%v", err)
	}
}

func (d *decoder) revocations(block string, t *ListenerTLS) {
	path := block + ".client_crl_file"
	if !d.Given(path) {
		return
	}
	if d.Missing(block + ".client_ca_file") {
		d.Fault(path, "has no effect without client_ca_file: remove it")
		return
	}
	lists, err := ReadRevocations(t.ClientCRLFile)
	if err != nil {
		d.Fault(path, "%v", err)
	}
	for _, text := range lists.Outdated(time.Now()) {
		d.Note(path, fmt.Sprintf("%s, so clients with a certificate from that CA are refused: replace the file", text))
	}
}
