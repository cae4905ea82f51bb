// Package flash writes the image and a node configuration to a card or to a virtual machine's disk file, and verifies
// the result by reading it back.
//
// Writing to the wrong device destroys its data, so every check runs before the first write: the image is an Antler
// image, the configuration is valid, the device is a whole, unused disk of sufficient size, and it is blank or the
// operator has allowed erasing it.
package flash
