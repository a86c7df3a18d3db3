# One series for each attribute, with the text that patterns match.
includeObjectNames: ["kafka*:*"]
rules:
  - pattern: '^(kafka[^<]*<[^>]*><>[^:]*): '
    name: attribute
    value: 1
    labels: {text: $1}
