"""Checks that are too small for a package of their own: of jobs, seat proofs, a generated client and the scripts."""
