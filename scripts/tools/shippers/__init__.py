"""Soak tests of team budgets, with the recipes in examples/budgets."""
