# Talos imager profile: an installer with Antler and DRBD 9. See docs/install/talos.md.
baseProfileName: installer
arch: ${ARCH}
input:
  systemExtensions:
  - ociPath: /extension/oci
  - imageRef: ${DRBD}
