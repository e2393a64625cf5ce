"""The messages that Alertmanager sends with the sample configurations."""
