"""Tests of the product's own features, as a user meets them."""
