apiVersion: v2
name: traefik
version: 0.0.0
description: >-
  A substitute for Traefik's chart, which no package registry of the lab has. It takes the values
  that the manual sets, under the same names. Its ports, probes, update strategy and grace period
  are the defaults of Traefik's chart 40.2.0. As in chart 41, providers.file.content is an object.
