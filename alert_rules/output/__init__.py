"""Generated output other than the rules: reference pages, the Kubernetes manifest, and YAML formatting."""
