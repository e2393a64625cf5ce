"""Tests of OpenID Connect against real providers."""
