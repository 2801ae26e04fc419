"""Tests of what a release ships: images, packages, the chart and other CPUs."""
