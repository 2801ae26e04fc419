"""Tests the site that packaging/site builds from the manual."""
