# Talos imager profile: a Raspberry Pi card with Antler and DRBD 9. See docs/install/talos.md.
# The overlay provides the base profile.
baseProfileName: ${BOARD}
arch: arm64
overlay:
  name: ${BOARD}
  image:
    imageRef: ${OVERLAY}
input:
  systemExtensions:
  - ociPath: /extension/oci
  - imageRef: ${DRBD}
