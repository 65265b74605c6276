// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package parse

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// everyInterface is the host of an address that has none, such as :9192.
const everyInterface = "0.0.0.0"

var (
	errNoPort = errors.New("missing port")

	// scheme is a protocol or the name of a listener, as Kafka has them in front of an address.
	scheme = regexp.MustCompile(`^([A-Za-z][\w.+-]*)://`)
)

// Scheme returns the PLAINTEXT of PLAINTEXT://host:port, or "", and the rest.
func Scheme(text string) (name, rest string) {
	text = strings.TrimSpace(text)
	if m := scheme.FindStringSubmatch(text); m != nil {
		return m[1], strings.TrimSuffix(text[len(m[0]):], "/")
	}
	return "", text
}

// Address accepts host:port. As Kafka's clients do, it ignores a scheme. An empty host is every
// interface. The host of the result has no brackets.
func Address(text string) (host string, port uint16, err error) {
	host, rest, err := splitHost(text)
	if err != nil {
		return "", 0, err
	}
	port, err = parsePort(rest)
	return host, port, err
}

// PortRange accepts host:first-last, with a host as in Address.
func PortRange(text string) (host string, first, last uint16, err error) {
	host, ports, err := splitHost(text)
	if err != nil {
		return "", 0, 0, err
	}
	from, to, isRange := strings.Cut(strings.ReplaceAll(ports, "–", "-"), "-") // word processors write an en dash
	switch {
	case strings.Contains(ports, ","):
		return "", 0, 0, errors.New("found a list of ports")
	case !isRange:
		return "", 0, 0, fmt.Errorf("found one port (for one node: %s)", net.JoinHostPort(host, ports+"-"+ports))
	}
	if first, err = parsePort(from); err == nil {
		last, err = parsePort(to)
	}
	return host, first, last, err
}

// Brokers returns host:port for each address in texts, which can be lists with commas. It is for
// flags: as with kcat, the default port is 9092 and the default host is localhost.
func Brokers(texts ...string) ([]string, error) {
	var brokers []string
	for _, text := range List(strings.Join(texts, ",")) {
		_, address := Scheme(text)
		if strings.Contains(address, "@") { // not quoted: it can have a password
			return nil, errors.New("invalid address: found a user in front of the host; want host:port")
		}
		if strings.HasPrefix(address, ":") && strings.Count(address, ":") == 1 {
			address = "localhost" + address
		}
		host, port, err := Address(address)
		if errors.Is(err, errNoPort) {
			host, port, err = Address(net.JoinHostPort(strings.Trim(address, "[]"), "9092"))
		}
		if err != nil {
			return nil, fmt.Errorf("invalid address %q: %w", text, Explain(err, "host:port"))
		}
		brokers = append(brokers, net.JoinHostPort(host, strconv.Itoa(int(port))))
	}
	if len(brokers) == 0 {
		return nil, errors.New("missing address: want host:port")
	}
	return brokers, nil
}

// splitHost cuts text at the colon in front of the port, and checks the host.
func splitHost(text string) (host, port string, err error) {
	_, text = Scheme(text)
	colons, last := strings.Count(text, ":"), strings.LastIndex(text, ":")
	switch {
	case colons == 0 && text != "" && strings.Trim(text, "0123456789-– ") == "":
		return "", "", errors.New("missing host")
	case colons > 1 && strings.ContainsAny(text, ",; "):
		return "", "", errors.New("found several addresses")
	case colons > 1 && isIP(text[:last]):
		return "", "", fmt.Errorf("IPv6 address without brackets, as in %q", "["+text[:last]+"]"+text[last:])
	case isIP(text):
		return "", "", errNoPort
	}
	host, port, err = net.SplitHostPort(text)
	addrErr, _ := errors.AsType[*net.AddrError](err)
	switch {
	case addrErr != nil && addrErr.Err == "too many colons in address":
		return "", "", errors.New(`too many colons (an IPv6 address needs brackets: "[::1]:9092")`)
	case addrErr != nil && addrErr.Err == "missing port in address":
		return "", "", errNoPort
	case err != nil:
		return "", "", ErrForm
	case strings.HasPrefix(text, "[") && !strings.Contains(host, ":"):
		return "", "", errors.New("only an IPv6 address can be in brackets")
	case host == "" || host == "*":
		return everyInterface, port, nil
	}
	return host, port, Host(host)
}

func isIP(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

func parsePort(text string) (uint16, error) {
	text = strings.TrimSpace(text)
	n, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil:
		return 0, fmt.Errorf("port %q is not a number", text)
	case n == 0:
		return 0, errors.New("port 0 would be a different port at every start")
	case n > math.MaxUint16:
		return 0, fmt.Errorf("port %s is above 65535", text)
	}
	return uint16(n), nil
}

// label is a part of a DNS name. Container networks use "_" in them.
var label = regexp.MustCompile(`^\w([\w-]{0,61}\w)?$`)

// Host checks that host is an IP literal without brackets, or a DNS name.
func Host(host string) error {
	name := strings.TrimSuffix(host, ".")
	switch {
	case isIP(host):
		return nil
	case strings.Contains(host, ":"):
		return fmt.Errorf("host %q is not an IPv6 address", host)
	case strings.Trim(host, "0123456789.") == "":
		return fmt.Errorf("host %q is not an IPv4 address", host)
	case len(name) > 253:
		return errors.New("the host is longer than 253 characters, the maximum of DNS")
	}
	for part := range strings.SplitSeq(name, ".") {
		if !label.MatchString(part) {
			return fmt.Errorf("host %q is not a DNS name", host)
		}
	}
	return nil
}
