// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package parse

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	errTooLarge = errors.New("too large")
	errNoUnit   = errors.New("missing unit")

	// whole matches the forms 1000, 1_000, 1000.0 and 1e+06, which is how Helm writes a million. It does not match
	// 1.000 and 1,000, whose meaning depends on the country.
	whole = regexp.MustCompile(`^[-+]?(\d+(_\d+)*(\.0)?|\d(\.\d+)?[eE]\+?\d\d?)$`)
	// quantity is a number and its unit.
	quantity = regexp.MustCompile(`^([-+]?(?:\d+(?:\.\d+)?|\.\d+))[\s\pZ]*(\pL+)[\s\pZ]*`)
)

// maxNumberLength bounds the work for one value. The largest int64 has 19 digits.
const maxNumberLength = 100

// Int accepts a whole decimal number that fits into so many bits.
func Int(text string, bits int) (int64, error) {
	text = strings.TrimSpace(text)
	if len(text) > maxNumberLength || !whole.MatchString(text) {
		return 0, ErrForm
	}
	n, _ := new(big.Rat).SetString(strings.ReplaceAll(text, "_", ""))
	if !n.IsInt() {
		return 0, ErrForm
	}
	v, err := strconv.ParseInt(n.Num().String(), 10, bits)
	if err != nil {
		return 0, errTooLarge
	}
	return v, nil
}

// scaled returns a decimal number times unit, rounded towards zero.
func scaled(number string, unit int64) *big.Int {
	n, _ := new(big.Rat).SetString(number)
	n.Mul(n, big.NewRat(unit, 1))
	return new(big.Int).Quo(n.Num(), n.Denom())
}

// Size accepts a number of bytes, plain or with KiB, MiB, GiB or TiB: in any case, with a fraction,
// and as Kubernetes writes them (64Mi).
func Size(text string) (int64, error) {
	text = strings.TrimSpace(text)
	m := quantity.FindStringSubmatch(text)
	if m == nil || m[0] != text || len(text) > maxNumberLength {
		return Int(text, 64)
	}
	unit := strings.ToLower(m[2])
	if unit == "b" || unit == "byte" || unit == "bytes" {
		return Int(m[1], 64)
	}
	power := strings.IndexByte("kmgt", unit[0]) + 1
	switch rest := unit[1:]; {
	case power > 0 && (rest == "" || rest == "b"):
		return 0, fmt.Errorf("%s can mean a power of 1000 or of 1024", m[2])
	case power == 0 || rest != "i" && rest != "ib":
		return 0, ErrForm
	}
	n := scaled(m[1], 1<<(10*power))
	if !n.IsInt64() {
		return 0, errTooLarge
	}
	return n.Int64(), nil
}

// Duration accepts Go's forms, days and weeks, spaces, and units as words: 1m30s, 1d, 30 s, 5 minutes.
// Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return 0, errNoUnit
	}
	rest, negative := strings.CutPrefix(text, "-")
	if rest == "" || len(rest) > maxNumberLength || strings.ContainsAny(rest, "+-") {
		return 0, ErrForm
	}
	sum := new(big.Int)
	for rest != "" {
		m := quantity.FindStringSubmatch(rest)
		if m == nil {
			return 0, ErrForm
		}
		unit, err := timeUnit(m[2])
		if err != nil {
			return 0, err
		}
		sum.Add(sum, scaled(m[1], int64(unit)))
		rest = rest[len(m[0]):]
	}
	if negative {
		sum.Neg(sum)
	}
	if !sum.IsInt64() {
		return 0, errTooLarge
	}
	return time.Duration(sum.Int64()), nil
}

func timeUnit(word string) (time.Duration, error) {
	if word == "M" {
		return 0, errors.New("the unit M can mean minutes or months")
	}
	switch word = strings.ToLower(word); word {
	case "ns", "us", "µs", "μs":
		return time.ParseDuration("1" + word)
	case "ms", "msec", "millis", "millisecond", "milliseconds":
		return time.Millisecond, nil
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, nil
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, nil
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, nil
	case "d", "day", "days":
		return 24 * time.Hour, nil
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour, nil
	}
	return 0, ErrForm
}
