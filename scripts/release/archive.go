package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"
)

// file is a file to package. Its name is relative, with forward slashes.
type file struct {
	name string
	mode fs.FileMode
	data []byte
}

// below returns files, moved into dir.
func below(dir string, files []file) []file {
	moved := make([]file, len(files))
	for i, f := range files {
		moved[i] = file{path.Join(dir, f.name), f.mode, f.data}
	}

	return moved
}

// writeFiles writes files below dir.
func writeFiles(dir string, files ...file) error {
	for _, f := range files {
		to := filepath.Join(dir, f.name)

		err := os.MkdirAll(filepath.Dir(to), 0o755)
		if err != nil {
			return err
		}

		// Chmod undoes the umask.
		err = errors.Join(os.WriteFile(to, f.data, f.mode), os.Chmod(to, f.mode))
		if err != nil {
			return err
		}
	}

	return nil
}

// archiveDir returns the name of the archive's only top-level directory.
func (r release) archiveDir(p platform) string {
	return "antlerctl-" + r.version + "-" + p.os() + "-" + p.arch()
}

func (r release) archiveName(p platform) string {
	if p.os() == "windows" {
		return r.archiveDir(p) + ".zip"
	}

	return r.archiveDir(p) + ".tar.gz"
}

func (r release) writeArchive(p platform, files []file) error {
	pack := packTarGz
	if p.os() == "windows" {
		pack = packZip
	}

	data, err := pack(below(r.archiveDir(p), files), r.date)
	if err != nil {
		return err
	}

	return writeFiles(r.out, file{r.archiveName(p), 0o644, data})
}

func packTarGz(files []file, date time.Time) ([]byte, error) {
	var out bytes.Buffer

	archive := tar.NewWriter(&out)

	for _, f := range files {
		err := archive.WriteHeader(&tar.Header{Name: f.name, Mode: int64(f.mode), Size: int64(len(f.data)), ModTime: date})
		if err != nil {
			return nil, err
		}

		_, err = archive.Write(f.data)
		if err != nil {
			return nil, err
		}
	}

	err := archive.Close()

	return gzipped(out.Bytes()), err
}

func packZip(files []file, date time.Time) ([]byte, error) {
	var out bytes.Buffer

	// The zip format has no dates before 1980.
	if first := time.Date(1980, time.January, 1, 0, 0, 0, 0, time.UTC); date.Before(first) {
		date = first
	}

	archive := zip.NewWriter(&out)

	for _, f := range files {
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: date}
		header.SetMode(f.mode)

		w, err := archive.CreateHeader(header)
		if err != nil {
			return nil, err
		}

		_, err = w.Write(f.data)
		if err != nil {
			return nil, err
		}
	}

	err := archive.Close()

	return out.Bytes(), err
}

func gzipped(data []byte) []byte {
	var out bytes.Buffer

	// Writes to a buffer cannot fail.
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data)
	_ = w.Close()

	return out.Bytes()
}
