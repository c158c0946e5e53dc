// The path has no host, so Go never fetches someone else's module for it.
module ottla

go 1.27
