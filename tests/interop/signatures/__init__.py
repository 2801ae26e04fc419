"""Compares cryptography over the placeholders of secrets with the same code over their values."""
