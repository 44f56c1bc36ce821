# Searches for rare failures every night, with new random seeds.
name: soak

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    uses: ./.github/workflows/test.yml
    with:
      soak: true
