"""Tests of the release workflow's scripts and binary."""
