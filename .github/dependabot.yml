version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /test/lab, /tools, /tools/*]
    schedule:
      interval: weekly
    groups:
      # Update all modules together: they share the build cache only while their versions match.
      go:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
