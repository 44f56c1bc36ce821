# Runs the newest release of each of AWS's SDKs every week, because a new default in an SDK can break it
# without any change to larder.
name: sdks

on:
  schedule:
    - cron: "41 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sdks:
    uses: ./.github/workflows/test.yml
    with:
      sdks: true
