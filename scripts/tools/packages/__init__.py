"""Packages, the image, the container stack and its dashboards."""
