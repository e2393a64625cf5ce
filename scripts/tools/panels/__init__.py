"""Compares the dashboards with the API."""
