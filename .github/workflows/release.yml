# Builds the packages, the images, the chart and the manual's site from a tag such as v1.0.0. If the tests
# pass, it pushes both images to the repository's registry, attaches the packages and the chart to a release,
# and publishes the site with GitHub Pages.
# The jobs that have write permissions do not check out or run the source.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    outputs:
      image: ${{ steps.image.outputs.name }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check that the tag names the source's version
        run: |
          version=$(tools/package/version.sh)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but common/base/version.h has $version." >&2
            exit 1
          fi
      - name: Choose the image's name, which must be in lower case
        id: image
        run: echo "name=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"

  test:
    needs: version
    uses: ./.github/workflows/test.yml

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
      - uses: actions/checkout@v7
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
      - uses: actions/upload-artifact@v7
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
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Build and save the default image and the image minio
        env:
          ARCH: ${{ matrix.arch }}
        run: |
          build() {
            docker build -t "$@" -f tools/package/Containerfile \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --build-arg VERSION="$(tools/package/version.sh --package)" .
            docker run --rm "$1" larder --version
          }
          build "larder:$ARCH"
          build "larder:$ARCH-minio" --target minio
          docker save -o larder-image.tar "larder:$ARCH" "larder:$ARCH-minio"
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.arch }}
          path: larder-image.tar
          if-no-files-found: error

  chart:
    needs: version
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Package the chart with this release's image as its default
        env:
          IMAGE: ${{ needs.version.outputs.image }}
        run: |
          values=tools/package/chart/values.yaml
          sed -i "s|^  repository: larder$|  repository: $IMAGE|" "$values"
          if ! grep -qxF "  repository: $IMAGE" "$values"; then
            echo "Cannot set the image: $values has no line 'repository: larder'. Update this step." >&2
            exit 1
          fi
          make chart
      - uses: actions/upload-artifact@v7
        with:
          name: chart
          path: larder-*.tgz
          if-no-files-found: error

  site:
    needs: version
    runs-on: ubuntu-24.04
    container: debian:12
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build the site
        run: |
          tools/deps.sh site
          make site
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site
          retention-days: 30 # A failed deployment can be repeated for this long.

  push-image:
    needs: [version, test, package, image, chart, site]
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: image-*
      - name: Push both architectures, and combine them under one tag for each image
        env:
          IMAGE: ${{ needs.version.outputs.image }}
          TOKEN: ${{ github.token }}
        run: |
          echo "$TOKEN" | docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin
          for arch in amd64 arm64; do
            docker load -i "image-$arch/larder-image.tar"
          done
          for suffix in "" -minio; do
            tag=$IMAGE:${GITHUB_REF_NAME#v}$suffix
            for arch in amd64 arm64; do
              docker tag "larder:$arch$suffix" "$tag-$arch"
              docker push "$tag-$arch"
            done
            docker buildx imagetools create --tag "$tag" "$tag-amd64" "$tag-arm64"
          done

  release:
    needs: [version, push-image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: package-*
          merge-multiple: true
      - uses: actions/download-artifact@v8
        with:
          name: chart
      - name: Create the release
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          IMAGE: ${{ needs.version.outputs.image }}
        run: |
          version=${GITHUB_REF_NAME#v}
          notes=$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/tools/package/NEWS.md
          images="The image is \`$IMAGE:$version\`, and \`$IMAGE:$version-minio\` replaces MinIO's."
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "larder $version" \
            --notes "Read the [release notes]($notes) before you upgrade. $images" \
            larder_*.deb larder-*.tgz

  # In the repository's settings, the source of Pages must be "GitHub Actions", and the environment
  # github-pages must allow the tags v*.
  publish-site:
    needs: release
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/deploy-pages@v5
        id: deployment
