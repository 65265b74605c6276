// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"
)

// The linter wants a reason for each time.Sleep, but it cannot tell a bare <-time.After from a timeout in a select.
func TestNoHiddenSleep(t *testing.T) {
	goFiles(t, func(file string) {
		files, parsed := parse(t, file)
		for _, declaration := range parsed.Decls {
			for _, at := range hiddenSleeps(declaration) {
				t.Errorf("%s: <-time.After is a sleep: wait for a condition, or write time.Sleep with a nolint reason", files.Position(at))
			}
		}
	})
}

// hiddenSleeps returns where a declaration waits for time.After and nothing else.
// A declaration that starts a synctest bubble is exempt as a whole, since its table of cases may lie outside the call.
func hiddenSleeps(declaration ast.Node) []token.Pos {
	var sleeps []token.Pos
	timeouts := map[ast.Node]bool{}
	for n := range ast.Preorder(declaration) {
		if isCallOf(n, "synctest.Test") {
			return nil
		}
		switch statement := n.(type) {
		case *ast.SelectStmt:
			for _, clause := range statement.Body.List {
				timeouts[clause.(*ast.CommClause).Comm] = len(statement.Body.List) > 1
			}
		case *ast.ExprStmt:
			receive, ok := statement.X.(*ast.UnaryExpr)
			if ok && isCallOf(receive.X, "time.After") && !timeouts[statement] {
				sleeps = append(sleeps, statement.Pos())
			}
		}
	}
	return sleeps
}

func isCallOf(n ast.Node, function string) bool {
	call, ok := n.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == function
}

func TestHiddenSleeps(t *testing.T) {
	for code, want := range map[string]int{
		"<-done":                           0,
		"<-time.After(d)":                  1,
		"for ; ; <-time.After(d) {}":       1,
		"go func() { <-time.After(d) }()":  1,
		"select { case <-time.After(d): }": 1,

		"select { case <-time.After(d): case <-done: }":          0,
		"select { case <-done: <-time.After(d); default: }":      1,
		"synctest.Test(t, func(*testing.T) { <-time.After(d) })": 0,
	} {
		function, err := parser.ParseExpr("func() { " + code + " }")
		if err != nil {
			t.Fatalf("%s: %v", code, err)
		}
		if got := len(hiddenSleeps(function)); got != want {
			t.Errorf("%s: got %d sleeps, want %d", code, got, want)
		}
	}
}
