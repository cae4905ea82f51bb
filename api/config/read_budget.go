package config

import "go.yaml.in/yaml/v3"

const (
	// maxDepth is the maximum nesting of values. It also ends an alias that refers to itself.
	maxDepth = 32
	// maxExpandedSize is the maximum size of a document with its aliases expanded. Each key and value counts valueSize
	// bytes in addition to its text.
	maxExpandedSize = 8 * MaxFileSize
	valueSize       = 32
)

// budget bounds the work of reading a file, which aliases could otherwise make exponential or endless.
type budget struct {
	size, depth int
	exceeded    bool
}

// spend counts a key or value, and reports whether reading may continue.
func (b *budget) spend(length int) bool {
	b.size += valueSize + length
	b.exceeded = b.exceeded || b.size > maxExpandedSize || b.depth > maxDepth

	return !b.exceeded
}

// descend counts a level of nesting, until the returned function is called.
func (b *budget) descend() (ascend func()) {
	b.depth++

	return func() { b.depth-- }
}

// spendTree counts a value with everything in it.
func (b *budget) spendTree(node *yaml.Node) bool {
	defer b.descend()()

	node = resolve(node)
	if !b.spend(len(node.Value)) {
		return false
	}

	for _, child := range node.Content {
		if !b.spendTree(child) {
			return false
		}
	}

	return true
}
