version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /test/lab, /tools, /tools/*]
    schedule:
      interval: weekly
    groups:
      # Together, because the modules share the build cache only while their versions agree.
      go:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
