"""Tests on emulated CPUs."""
