package config

import "time"

// CertificatesValidFrom returns the NotBefore of every certificate that any release has issued. It is in the past so
// that boards without a clock battery can form a cluster before they have a time source.
func CertificatesValidFrom() time.Time { return time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC) }

// PlausibleTime returns now, or a time just after CertificatesValidFrom if now is earlier. Such a clock has never been
// set: on Talos, a board without a clock battery starts in 1970.
func PlausibleTime(now time.Time) time.Time {
	if now.Before(CertificatesValidFrom()) {
		// The margin exceeds the offset that antlerd leaves uncorrected.
		return CertificatesValidFrom().Add(time.Minute)
	}

	return now
}
