"""Tests unchanged database drivers and libraries against real servers."""
