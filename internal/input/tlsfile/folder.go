// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/internal/input/textfile"
)

// maxFolder bounds the entries of a directory. The system's directory of CAs has 300.
const maxFolder = 2000

// IsFolder reports whether a name refers to a directory, or to a link to a directory.
func IsFolder(name string) bool {
	stat, err := os.Stat(textfile.Resolve("", name))
	return err == nil && stat.IsDir()
}

// ReadFolder returns the regular files of a directory, sorted. Together they may have at most MaxSize bytes. It follows
// links and skips names that begin with a dot, because a mounted Kubernetes secret has both. Its error is an
// *fs.PathError.
func ReadFolder(name string) ([]File, error) {
	folder := textfile.Resolve("", name)
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	if len(entries) > maxFolder {
		return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("has %d entries; want at most %d", len(entries), maxFolder)}
	}
	var files []File
	var size int64
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		if stat, err := os.Stat(path); err != nil || !stat.Mode().IsRegular() || strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		content, err := textfile.ReadRegular(path, MaxSize)
		if err != nil {
			return nil, err
		}
		if size += int64(len(content)); MaxSize.Check(size) != nil {
			return nil, &fs.PathError{Op: "read", Path: name, Err: MaxSize.Check(size)}
		}
		files = append(files, File{Name: path, Content: content})
	}
	return files, nil
}

// FolderAuthorities returns the certificates in the PEM and DER files of a directory, without duplicates. There is at
// least one. Other files, such as stores and passwords, are ignored. folder supplies the name and the options. The
// error is an *Error.
func FolderAuthorities(folder File, files []File) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	seen := map[string]bool{}
	for _, f := range files {
		if _, notDER := x509.ParseCertificate(f.Content); notDER != nil && !bytes.Contains(f.Content, []byte("CERTIFICATE-----")) {
			continue
		}
		f.SkipDamaged = folder.SkipDamaged
		f.Warn = folder.Warn
		list, err := Authorities(f, Password{})
		if fault, ok := errors.AsType[*Error](err); ok {
			f.warn("%v; it is skipped", fault.Problem)
		}
		all = append(all, slices.DeleteFunc(list, func(c *x509.Certificate) bool {
			duplicate := seen[string(c.Raw)]
			seen[string(c.Raw)] = true
			return duplicate
		})...)
	}
	if len(all) == 0 {
		return nil, &Error{folder.Name, errors.New("is a directory without a valid certificate in PEM or DER")}
	}
	return all, nil
}
