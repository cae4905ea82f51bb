// Package health derives the cluster's status and problems from resources, and decides whether a node may restart.
//
// Read takes a View of one node's resources; everything else is a pure function. View.Status is the status as that node
// knows it, and Merge adds what only the other nodes know. NodeProblem and RestartBlocker judge a status by its node
// states and counters, never by its list of problems.
//
// The status reports one problem per cause. A consequence is omitted while its cause is listed, unless it means that data
// is unavailable. A problem is never omitted without its cause being listed, so omissions cannot improve the health.
package health
