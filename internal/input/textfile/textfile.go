// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package textfile reads the files that users name, as their editors save them: in UTF-8 with or without
// a byte order mark, or in UTF-16 with one, and with any line ends. Every read has a size limit.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MiB is a limit of size.
type MiB int64

// TooLargeError says that a file is above its limit.
type TooLargeError struct{ Limit MiB }

func (e *TooLargeError) Error() string { return fmt.Sprintf("is larger than %d MiB", e.Limit) }

// Check returns a *TooLargeError if a size in bytes is above the limit.
func (m MiB) Check(size int64) error {
	if size > int64(m)<<20 {
		return &TooLargeError{m}
	}
	return nil
}

// Read returns the content of a file or a pipe, as Decode does. Its error is an *fs.PathError.
func Read(name string, limit MiB) ([]byte, error) {
	content, _, err := ReadUnicode(name, limit)
	return content, err
}

// ReadUnicode is Read for formats whose own encoding is another. isUnicode says that the file is
// marked as Unicode, so that content is UTF-8.
func ReadUnicode(name string, limit MiB) (content []byte, isUnicode bool, err error) {
	f, err := os.Open(Resolve("", name))
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = f.Close() }()
	return readAll(f, limit)
}

// ReadRegular is Read for a file that is read again while tiergate runs. It refuses a pipe, which
// has its content only once, and makes the reader wait for its writer.
func ReadRegular(name string, limit MiB) ([]byte, error) {
	f, err := os.OpenFile(Resolve("", name), os.O_RDONLY|syscall.O_NONBLOCK, 0) // does not wait for the writer of a FIFO
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	switch stat, err := f.Stat(); {
	case err != nil:
		return nil, err
	case !stat.IsDir() && !stat.Mode().IsRegular():
		return nil, &fs.PathError{Op: "read", Path: f.Name(), Err: errors.New("is a pipe, a socket or a device; want a regular file")}
	}
	content, _, err := readAll(f, limit)
	return content, err
}

func readAll(f *os.File, limit MiB) (content []byte, decoded bool, err error) {
	raw, err := io.ReadAll(io.LimitReader(f, int64(limit)<<20+1))
	if err != nil {
		return nil, false, err
	}
	if err = limit.Check(int64(len(raw))); err == nil {
		content, err = Decode(raw)
	}
	if err != nil {
		return nil, false, &fs.PathError{Op: "read", Path: f.Name(), Err: err}
	}
	return content, !bytes.Equal(content, raw), nil
}

// Decode removes a byte order mark, and converts the UTF-16 that such a mark announces to UTF-8. All other content,
// such as a key store, is returned unchanged.
func Decode(content []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	head := text[:min(len(text), 4)]
	switch zero := bytes.IndexByte(head, 0); {
	case (zero == 0 || zero == 1) && len(bytes.Trim(head, "\x00")) > 0: // No key store, keytab or ticket cache begins so.
		return nil, errors.New("begins as UTF-32, or as UTF-16 without a byte order mark; want UTF-8")
	case !bytes.HasSuffix(content, text) && bytes.ContainsRune(text, utf8.RuneError): // The library replaces invalid UTF-16.
		return nil, errors.New("begins as UTF-16, but is damaged or incomplete; want UTF-8")
	}
	return text, err
}

// ErrNotUTF8 follows the name of a file that has a password or a token in another encoding.
var ErrNotUTF8 = errors.New("is not UTF-8 text: save the file as UTF-8")

// IsText reports whether content is UTF-8 without the zero bytes that UTF-16 has.
func IsText(content []byte) bool { return utf8.Valid(content) && bytes.IndexByte(content, 0) < 0 }

// Resolve returns the path of a file. A relative name starts in the directory folder. A name that begins with ~/ starts
// in the home directory, unless the file exists in a directory that is really called ~.
func Resolve(folder, name string) string {
	path := name
	if folder != "" && name != "" && !filepath.IsAbs(name) {
		path = filepath.Join(folder, name)
	}
	rest, inHome := strings.CutPrefix(name, "~/")
	if !inHome {
		return path
	}
	home, homeErr := os.UserHomeDir()
	if _, err := os.Lstat(path); err == nil || homeErr != nil {
		return path
	}
	return filepath.Join(home, rest)
}

// Lines returns text with LF for every CRLF and CR.
func Lines(text []byte) []byte {
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
}

// Absolute returns the path of a file for use from another directory. An empty name stays empty.
func Absolute(name string) string {
	if abs, err := filepath.Abs(Resolve("", name)); name != "" && err == nil {
		return abs
	}
	return name
}
