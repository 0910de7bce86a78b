package commands

import (
	"go/ast"
	"go/token"
	"slices"
	"testing"
)

// TestEveryProblemHasWordsAndAdvice checks that each health.Code is named where problems get their words, their
// step and their advice. All three places accept an unknown code, so an operator would get a vague text or none.
func TestEveryProblemHasWordsAndAdvice(t *testing.T) {
	plan := parseFiles(t, "*.go", "discover/health/plan")
	problems := parseFiles(t, "*.go", "discover/health").constantsOfType("Code")
	if len(problems) == 0 {
		t.Fatal("discover/health has no constants of type Code")
	}
	for _, place := range []struct {
		what         string
		codes, named []string
		exceptions   []string
	}{
		{
			what:  "words in discover/health/words*.go",
			codes: problems, named: parseFiles(t, "words*.go", "discover/health").unqualifiedNames(),
			exceptions: []string{
				"Stopped", "NoConnection", "Hangs", "Defragmenting", // Row.Reason has the words
				"LeftBehind", "OtherPeerURL", "LocalPeerURL", "SameName", "Learner", // the advice has them
			},
		},
		{
			what:  "a step in discover/health/plan",
			codes: problems, named: plan.namesFrom("health"),
			exceptions: []string{
				"PortShared",                             // the plan finds its members with Verdict.PortTaken
				"TooFewVoters", "LinksUnknown", "Forced", // only prevent a member from stopping
				"Miscounted", // only prevents a promotion or demotion, whose refusal has the hint
			},
		},
		{
			what:  "advice in adviser.describe, in commands/report",
			codes: slices.Concat(problems, plan.constantsOfType("Code")),
			named: parseFiles(t, "advice.go", "commands/report").function("describe").namesFrom("health", "plan"),
			exceptions: []string{
				"PortShared", "Silent", "NotChosen", // their steps have the causes Stopped, Unlinked and Stray
				"Behind",                                                 // the member catches up by itself
				"Retired",                                                // only the cause of a step in IfLost, which adviser.recovery describes
				"TooFewVoters", "CannotReturn", "LinksUnknown", "Forced", // only prevent a member from stopping
				"Miscounted", // only prevents a promotion or demotion
			},
		},
	} {
		for _, code := range place.codes {
			switch isNamed, isException := slices.Contains(place.named, code), slices.Contains(place.exceptions, code); {
			case !isNamed && !isException:
				t.Errorf("the problem %s needs %s, or an exception with its reason in this test", code, place.what)
			case isNamed && isException:
				t.Errorf("the problem %s has %s: remove its exception from this test", code, place.what)
			}
		}
	}
}

// constantsOfType returns the names in each const block that uses this type, so also those that omit it by mistake.
func (code source) constantsOfType(name string) (names []string) {
	hasType := func(spec ast.Spec) bool { return lastName(spec.(*ast.ValueSpec).Type) == name }
	for _, block := range nodes[*ast.GenDecl](code) {
		if block.Tok == token.CONST && slices.ContainsFunc(block.Specs, hasType) {
			for _, spec := range block.Specs {
				names = append(names, spec.(*ast.ValueSpec).Names[0].Name)
			}
		}
	}
	return names
}

// function returns only the function or method with this name.
func (code source) function(name string) source {
	for _, f := range nodes[*ast.FuncDecl](code) {
		if f.Name.Name == name {
			return source{name: {{Name: f.Name, Decls: []ast.Decl{f}}}}
		}
	}
	return nil
}

// namesFrom returns the names that the code uses from these imported packages.
func (code source) namesFrom(packages ...string) (names []string) {
	for _, selector := range nodes[*ast.SelectorExpr](code) {
		if slices.Contains(packages, lastName(selector.X)) {
			names = append(names, selector.Sel.Name)
		}
	}
	return names
}

// unqualifiedNames returns the names that don't follow a dot. A field of a row often has the name of a problem.
func (code source) unqualifiedNames() (names []string) {
	followsDot := map[*ast.Ident]bool{}
	for _, selector := range nodes[*ast.SelectorExpr](code) {
		followsDot[selector.Sel] = true
	}
	for _, name := range nodes[*ast.Ident](code) {
		if !followsDot[name] {
			names = append(names, name.Name)
		}
	}
	return names
}
