"""Tests of the Python library, as installed from its wheel, against real nodes.

install    the ways to install it
customer   a cluster with a vendor's license, and the programs that run against it
holder     the program that most tests run
rules      the life of a seat
steps      programs that compute in steps, also during an outage
transport  addresses, TLS, proxies and failing nodes
releases   the programs that were written against earlier releases
"""
