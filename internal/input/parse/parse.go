// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package parse reads values as people type them, in files and in flags: addresses, durations, sizes, numbers, booleans
// and names of options. A form that has only one meaning is accepted. An ambiguous form causes an error that names the
// possible meanings.
//
// An error states only the cause. The caller adds the value and the accepted form.
package parse

import (
	"errors"
	"slices"
	"strings"
)

// ErrForm means that a text is invalid, and no more exact cause is known.
var ErrForm = errors.New("unknown form")

// Explain returns the cause of err, if it has one, followed by "want" and the accepted form.
func Explain(err error, want string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrForm):
		return errors.New("want " + want)
	}
	return errors.New(err.Error() + "; want " + want)
}

// Bool accepts true, yes, on and 1, and their opposites, in any case.
func Bool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, ErrForm
}

// Spellings returns the names that text can stand for. Case does not matter, and "-" equals "_". A boolean false stands
// for off, because Helm writes false for the word off.
func Spellings(text string) []string {
	text = strings.TrimSpace(text)
	var all []string
	for _, s := range []string{text, strings.ToLower(text), strings.ToUpper(text)} {
		all = append(all, s, strings.ReplaceAll(s, "-", "_"), strings.ReplaceAll(s, "_", "-"))
	}
	if on, err := Bool(text); err == nil && !on {
		all = append(all, "off")
	}
	return all
}

// Option returns the name that text stands for.
func Option[T ~string](text string, names ...T) (name T, ok bool) {
	for _, s := range Spellings(text) {
		if slices.Contains(names, T(s)) {
			return T(s), true
		}
	}
	return "", false
}

// List splits text at commas, and drops white space around the items and empty items.
func List(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
