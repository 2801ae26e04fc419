"""Tests our npm packages."""
