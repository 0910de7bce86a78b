// Package onecore makes a program start with GOMAXPROCS=1, without a variable that its children would inherit.
// The threads of a short command spend more time on waking each other than they save.
//
// It is initialized among the first packages, because it imports so little.
package onecore

import "runtime"

// Normal is the value that GOMAXPROCS would have without this package.
var Normal = runtime.GOMAXPROCS(1)
