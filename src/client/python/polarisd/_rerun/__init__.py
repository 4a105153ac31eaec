"""Decides what a call of `map` does that may have run before, and starts its job."""
