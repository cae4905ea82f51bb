// Package health derives the cluster's status and problems from resources, and decides whether a node may restart.
package health
