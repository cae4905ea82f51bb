# Talos imager profile: an installer that upgrades a Raspberry Pi, with Antler and DRBD 9. See docs/install/talos.md.
# The imager runs "overlay" itself, and copies "overlayInstaller" into the installer.
baseProfileName: installer
arch: arm64
overlay:
  name: ${BOARD}
  image:
    imageRef: ${OVERLAY}
input:
  overlayInstaller:
    imageRef: ${OVERLAY}
  systemExtensions:
  - ociPath: /extension/oci
  - imageRef: ${DRBD}
