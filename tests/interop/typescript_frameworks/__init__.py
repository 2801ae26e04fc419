"""Tests the TypeScript package with real frameworks, providers and validators."""
