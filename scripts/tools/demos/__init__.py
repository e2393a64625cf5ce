"""The parts of scripts/demo: its nodes, its sample data and its tour."""
