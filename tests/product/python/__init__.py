"""Tests Python runs. README.md describes the fixtures and the sizes."""
