"""Code that the scripts of CI share."""
