"""The package, the unit and their recipes in the manual, on a guest with systemd and Docker."""
