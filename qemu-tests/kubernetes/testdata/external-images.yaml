# The registry in the suite's image names. The images are imported, so no registry runs.
promoterE2eRegistry: localhost
