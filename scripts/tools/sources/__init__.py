"""Tests of sources against mock license servers."""
