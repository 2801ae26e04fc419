"""Tests of clusters under faults and upgrades."""
