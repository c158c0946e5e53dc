"""docs/benchmarks.md: `parts` says what is measured, `run` does it, `store` keeps it, and `render` writes the page."""
