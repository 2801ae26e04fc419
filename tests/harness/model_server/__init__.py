"""A scripted language model with the providers' protocols."""
