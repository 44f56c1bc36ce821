# Builds the packages, the images and the chart from a tag such as v1.0.0. They become artifacts of the run.
# The workflow pushes nothing to a registry or a package repository.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag names the source's version
        run: |
          version=$(tools/package/version.sh)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but common/base/version.h has $version." >&2
            exit 1
          fi

  package:
    needs: version
    strategy:
      matrix:
        debian: [12, 13]
        arch: [amd64, arm64]
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    container: debian:${{ matrix.debian }}
    steps:
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The package's version includes the number of commits.
          persist-credentials: false
      - name: Build and install the package
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
        run: |
          tools/deps.sh build
          make -j"$(nproc)" deb
          apt-get install -y ./larder_*.deb
          larder --version
      - name: Add the Debian release to the file name
        # The name omits the +TIME.COUNT suffix, because GitHub may rename files with special characters.
        env:
          PLATFORM: debian${{ matrix.debian }}_${{ matrix.arch }}
        run: mv larder_*.deb "larder_${GITHUB_REF_NAME#v}_$PLATFORM.deb"
      - uses: actions/upload-artifact@v4
        with:
          name: package-debian${{ matrix.debian }}-${{ matrix.arch }}
          path: larder_*.deb
          if-no-files-found: error

  image:
    needs: version
    strategy:
      matrix:
        arch: [amd64, arm64]
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Build and save the image
        run: |
          image=larder:$(tools/package/version.sh)
          docker build -t "$image" -f tools/package/Containerfile \
            --build-arg VERSION="$(tools/package/version.sh --package)" .
          docker run --rm "$image" larder --version
          docker save -o larder-image.tar "$image"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.arch }}
          path: larder-image.tar
          if-no-files-found: error

  chart:
    needs: version
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make chart
      - uses: actions/upload-artifact@v4
        with:
          name: chart
          path: larder-*.tgz
          if-no-files-found: error
