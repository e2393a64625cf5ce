"""Scores what all rules together do to ordinary sites. See docs/contributing/testing.md.

model     the slaves, faults and days of a site
sites     the three sites
faults    the things that go wrong on them
hosts     sends the reports, as agents and scripts would
ledger    the true bytes, and how far a bill is from them
output    parses the commands and entries that the product prints
operator  runs the daily check, and closes the months
score     runs one site, and counts its cells
"""
