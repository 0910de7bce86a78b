package choice

import (
	"slices"

	"etcdops/discover/member"
)

// where returns a copy of a list with only the items that match.
func where[T any](list []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !matches(item) })
}

// listsURL reports whether one of the members advertises a URL.
func listsURL(members []member.Member, url string) bool {
	return slices.ContainsFunc(members, func(m member.Member) bool { return m.IsAt(url) })
}

// isQuorum reports whether the answers are from a quorum of the voters in a list, at URLs that these advertise.
func isQuorum(answers []Answer, list []member.Member) bool {
	voters := member.Voters(list)
	answered := where(voters, func(m member.Member) bool {
		return slices.ContainsFunc(answers, func(a Answer) bool { return m.IsAt(a.URL) })
	})
	return len(answered) >= member.Quorum(len(voters))
}

// targetsOf returns the URLs of the voters among these members.
func targetsOf(members []member.Member, by Access) []Target {
	voters, _ := member.AskableURLs(members, by.IsClient)
	return targetsAt(voters, by)
}

func targetsAt(urls []string, by Access) (targets []Target) {
	for _, url := range urls {
		targets = append(targets, Target{url, by})
	}
	return targets
}

// urlsOf returns the URLs of the members in these lists. Learners count, because they may have become voters.
func urlsOf(by Access, lists ...[]member.Member) (urls []string) {
	for _, list := range lists {
		voters, others := member.AskableURLs(list, by.IsClient)
		urls = member.AppendNew(urls, append(voters, others...)...)
	}
	return urls
}

// clientAccess returns how to ask the client URLs of an answer's cluster.
func clientAccess(a Answer) Access { return Access{IsClient: true, ServerName: a.ClientName()} }
