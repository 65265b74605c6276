// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"tiergate/internal/input/textfile"
	"tiergate/internal/input/tlsfile"
	"tiergate/upstream/login"
)

// FileFault is an error in a file that the configuration names.
type FileFault struct {
	File File
	// Problem is the text that follows the file's name in the error, such as "cannot be read: ...".
	Problem string
}

// Error is the name and the problem.
func (e *FileFault) Error() string { return fmt.Sprintf("%q %s", e.File, e.Problem) }

// ReadFile reads a file that the configuration names. It removes a byte order mark. The error
// is a *FileFault. Anything but a regular file is rejected: opening or reading a FIFO would
// wait for its writer. Safe for any goroutine.
func ReadFile(name File) ([]byte, error) {
	content, err := textfile.ReadRegular(string(name), tlsfile.MaxSize)
	if large, ok := errors.AsType[*textfile.TooLargeError](err); ok {
		return nil, &FileFault{name, large.Error()}
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, &FileFault{name, "cannot be read: " + path.Err.Error()}
	}
	return content, err
}

// readSecret returns the content of a file without one line end at its end.
func readSecret(file File) (string, error) {
	text, err := ReadFile(file)
	if err != nil {
		return "", err
	}
	text = bytes.TrimSuffix(bytes.TrimSuffix(text, []byte("\n")), []byte("\r"))
	if len(text) == 0 {
		return "", &FileFault{file, "is empty"}
	}
	if !textfile.IsText(text) {
		return "", &FileFault{file, textfile.ErrNotUTF8.Error()}
	}
	return string(text), nil
}

// password is the two keys that can give a password: NAME_file and NAME_env.
type password struct {
	name string
	file *File
	env  EnvName
}

// read returns "" if neither key is set. Its errors do not quote env, which can be the password
// itself by mistake.
func (p password) read() (string, error) {
	if p.env == "" && *p.file == "" {
		return "", nil
	}
	if p.env == "" {
		return readSecret(*p.file)
	}
	text, ok := os.LookupEnv(string(p.env))
	switch {
	case !ok:
		return "", fmt.Errorf("the environment variable in %s_env is not set", p.name)
	case text == "":
		return "", fmt.Errorf("the environment variable in %s_env is empty", p.name)
	}
	return text, nil
}

// forTLS returns the password for a file of a tls block.
func (p password) forTLS() (tlsfile.Password, error) {
	text, err := p.read()
	if fault, ok := errors.AsType[*FileFault](err); ok {
		err = fmt.Errorf("the file that %s_file names %s", p.name, fault.Problem)
	}
	return tlsfile.Password{Text: text, Setting: fmt.Sprintf("%[1]s_file or %[1]s_env", p.name)}, err
}

// TLSPasswords open the files of a tls block. Each is in a file or in an environment variable. The
// methods read them at each call, and are safe for any goroutine.
type TLSPasswords struct {
	// KeystorePasswordFile contains the password of the key store. The default is the key's password.
	//
	// tiergate reads it again whenever it reads the store.
	KeystorePasswordFile File `yaml:"keystore_password_file"` // e.g. secrets/keystore
	// KeystorePasswordEnv names an environment variable with that password.
	KeystorePasswordEnv EnvName `yaml:"keystore_password_env"` // e.g. KEYSTORE_PASSWORD
	// KeyPasswordFile contains the password of the key. The default is the key store's password.
	KeyPasswordFile File `yaml:"key_password_file"` // e.g. secrets/key
	// KeyPasswordEnv names an environment variable with that password.
	KeyPasswordEnv EnvName `yaml:"key_password_env"` // e.g. KEY_PASSWORD
	// TruststorePasswordFile contains the password of the trust store. JKS needs none.
	//
	// The trust store is `ca_file` or `client_ca_file`.
	TruststorePasswordFile File `yaml:"truststore_password_file"` // e.g. secrets/truststore
	// TruststorePasswordEnv names an environment variable with that password.
	TruststorePasswordEnv EnvName `yaml:"truststore_password_env"` // e.g. TRUSTSTORE_PASSWORD

	// commandConfig is the file that the block is made from, or empty. It has the passwords of the stores that it names.
	commandConfig File
}

func (p *TLSPasswords) keystore() password {
	return password{"keystore_password", &p.KeystorePasswordFile, p.KeystorePasswordEnv}
}

func (p *TLSPasswords) key() password {
	return password{"key_password", &p.KeyPasswordFile, p.KeyPasswordEnv}
}

func (p *TLSPasswords) truststore() password {
	return password{"truststore_password", &p.TruststorePasswordFile, p.TruststorePasswordEnv}
}

// PasswordFiles returns the files of passwords that are set.
func (p *TLSPasswords) PasswordFiles() []File {
	return slices.DeleteFunc([]File{p.KeystorePasswordFile, p.KeyPasswordFile, p.TruststorePasswordFile}, func(f File) bool {
		return f == ""
	})
}

// ReadKeys reads all keys of a store, with their certificates. Without a KeyFile, the key is in CertFile. An error in one
// of the two is a *FileFault. If warn is not nil, it is called with a message for each key that is skipped.
func (p *TLSPasswords) ReadKeys(files KeyPair, warn func(string)) (tlsfile.Keys, error) {
	if p.isCommandConfig(files.CertFile) {
		t, err := p.currentTLS(func(t *login.TLS) bool { return t.Certificate != nil }, warn)
		if err != nil {
			return tlsfile.Keys{}, err
		}
		return t.Keys(), nil
	}
	keys, err := p.keys(files, warn)
	return keys, asFileFault(err)
}

func (p *TLSPasswords) keys(files KeyPair, warn func(string)) (tlsfile.Keys, error) {
	certFile, keyFile := files.CertFile, files.KeyFile
	cert, certErr := readTLSFile(certFile)
	key, keyErr := cert, error(nil)
	if keyFile != "" && keyFile != certFile {
		key, keyErr = readTLSFile(keyFile)
	}
	ofStore, storeErr := p.keystore().forTLS()
	ofKey, passwordErr := p.key().forTLS()
	if err := cmp.Or(certErr, keyErr, storeErr, passwordErr); err != nil {
		return tlsfile.Keys{}, err
	}
	cert.Warn = warn
	return tlsfile.ReadKeys(cert, key, ofStore, ofKey, tlsfile.Alias{Name: string(files.KeyAlias), Setting: "key_alias"})
}

func readTLSFile(name File) (tlsfile.File, error) {
	content, err := ReadFile(name)
	return tlsfile.File{Name: string(name), Content: content}, err
}

func asFileFault(err error) error {
	if of, ok := errors.AsType[*tlsfile.Error](err); ok {
		return &FileFault{File(of.File), of.Problem.Error()}
	}
	return err
}
