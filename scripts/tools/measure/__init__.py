"""Campaigns that measure a cluster: age, faults of the network, long lists and long journals."""
