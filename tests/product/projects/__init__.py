"""Compares applies and undos of an agent's changes with git."""
