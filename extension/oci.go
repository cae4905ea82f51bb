package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// image is the build result for one architecture.
type image struct {
	arch string
	// content is the path of the uncompressed tar archive that forms the only layer. Talos's imager accepts it
	// directly (tarballPath).
	content string
	sizes   map[string]int64
	// digest identifies the image, and size is the compressed size of its layer.
	digest v1.Hash
	size   int64
}

// writeContent writes the staging directory to a tar archive.
func writeContent(stage, to string) error {
	file, err := os.Create(to)
	if err != nil {
		return err
	}
	defer file.Close()
	archive := tar.NewWriter(file)
	err = walk(stage, func(path string, info fs.FileInfo) error {
		return pack(archive, stage, path, info)
	})
	return errors.Join(err, archive.Close(), file.Close())
}

// pack adds one entry to the archive. It omits timestamps and owners, which vary between builds.
func pack(archive *tar.Writer, stage, path string, info fs.FileInfo) error {
	header := &tar.Header{Name: path, Mode: int64(info.Mode().Perm()), Format: tar.FormatUSTAR}
	var data []byte
	var err error
	switch info.Mode().Type() {
	case fs.ModeDir:
		header.Typeflag, header.Name = tar.TypeDir, path+"/"
	case fs.ModeSymlink:
		header.Typeflag, header.Mode = tar.TypeSymlink, 0o777
		header.Linkname, err = os.Readlink(filepath.Join(stage, path))
	case 0:
		header.Typeflag = tar.TypeReg
		data, err = os.ReadFile(filepath.Join(stage, path))
		header.Size = int64(len(data))
	default:
		err = fmt.Errorf("/%s has an unsupported file type: %v", path, info.Mode())
	}
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(header); err != nil {
		return fmt.Errorf("pack /%s: %w", path, err)
	}
	_, err = archive.Write(data)
	return err
}

// assemble builds an OCI image with content as its layer.
func assemble(content, arch string) (v1.Image, error) {
	layer, err := tarball.LayerFromFile(content,
		tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err = mutate.AppendLayers(img, layer)
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture = "linux", arch
	return mutate.ConfigFile(img, config)
}

// writeImages writes all images to one OCI layout and records each platform in the index, where Talos's imager
// (ociPath) looks for it. It also writes one archive per image, for loading or pushing a single image.
func writeImages(out, tag string, images []image) error {
	path, err := layout.Write(filepath.Join(out, "oci"), empty.Index)
	if err != nil {
		return fmt.Errorf("write the OCI layout: %w", err)
	}
	ref, err := name.NewTag("antler:" + tag)
	if err != nil {
		return err
	}
	for i := range images {
		built := &images[i]
		img, err := assemble(built.content, built.arch)
		if err != nil {
			return err
		}
		err = path.AppendImage(img, layout.WithPlatform(v1.Platform{OS: "linux", Architecture: built.arch}))
		if err != nil {
			return fmt.Errorf("write the OCI layout: %w", err)
		}
		err = tarball.WriteToFile(filepath.Join(out, "antler-"+built.arch+".tar"), ref, img)
		if err != nil {
			return fmt.Errorf("write the image's archive: %w", err)
		}
		if err := built.measure(img); err != nil {
			return err
		}
	}
	return nil
}

func (built *image) measure(img v1.Image) error {
	var err error
	if built.digest, err = img.Digest(); err != nil {
		return err
	}
	layers, err := img.Layers()
	if err != nil {
		return err
	}
	for _, layer := range layers {
		size, err := layer.Size()
		if err != nil {
			return err
		}
		built.size += size
	}
	return nil
}
