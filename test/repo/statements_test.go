// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

const (
	unusedInit     = "the condition does not use the statement before it: move that statement above the if"
	longAssignment = "three or more values are assigned in one statement: write one assignment on each line"
)

func TestOneActionInAStatement(t *testing.T) {
	goFiles(t, func(file string) {
		if strings.HasSuffix(file, "_test.go") {
			return
		}
		files, parsed := parse(t, file)
		ast.Inspect(parsed, func(n ast.Node) bool {
			if problem := statementProblem(n); problem != "" {
				t.Errorf("%s: %s", files.Position(n.Pos()), problem)
			}
			return true
		})
	})
}

// statementProblem says how a node does several things at once. It returns "" if the node is fine.
func statementProblem(n ast.Node) string {
	switch statement := n.(type) {
	case *ast.IfStmt:
		if statement.Init != nil && !mentionsAny(statement.Cond, assignedBy(statement.Init)) {
			return unusedInit
		}
	case *ast.AssignStmt:
		if statement.Tok == token.ASSIGN && len(statement.Rhs) >= 3 {
			return longAssignment
		}
	}
	return ""
}

// assignedBy returns the variables and fields that a statement assigns. A bare call assigns none.
func assignedBy(statement ast.Stmt) []ast.Expr {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		return s.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{s.X}
	}
	return nil
}

// mentionsAny reports whether a condition contains one of the targets, spelled in the same way.
func mentionsAny(condition ast.Expr, targets []ast.Expr) bool {
	for n := range ast.Preorder(condition) {
		part, ok := n.(ast.Expr)
		if !ok {
			continue
		}
		text := types.ExprString(part)
		if slices.ContainsFunc(targets, func(target ast.Expr) bool { return types.ExprString(target) == text }) {
			return true
		}
	}
	return false
}

func TestStatementProblems(t *testing.T) {
	for code, want := range map[string]string{
		"if ready {}":                     "",
		"if err := f(); err != nil {}":    "",
		"if _, ok := m[key]; !ok {}":      "",
		"if s.count++; s.count > 1 {}":    "",
		"if m[key] = f(); m[key] == 0 {}": "",
		"if remove(); done {}":            unusedInit,
		"if s.a = f(); s.b {}":            unusedInit,
		"if s.count++; s.full() {}":       unusedInit,
		"if c <- 1; done {}":              unusedInit,
		"a, b = b, a":                     "",
		"a, b, c = f()":                   "",
		"a, b, c := 1, 2, 3":              "",
		"a, b, c = 1, 2, 3":               longAssignment,
	} {
		function, err := parser.ParseExpr("func() { " + code + " }")
		if err != nil {
			t.Fatalf("%s: %v", code, err)
		}
		if got := statementProblem(function.(*ast.FuncLit).Body.List[0]); got != want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}
