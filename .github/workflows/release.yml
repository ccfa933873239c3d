name: release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  test-all:
    uses: $/.github/workflows/test-all.yml
    permissions:
      contents: read

  build:
    needs: test-all
    name: packages, chart, image, SBOM, signatures
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # to draft the release
      packages: write # to push the image and the chart
      id-token: write # to sign with the workflow's identity
    env:
      PLATFORMS: linux/amd64,linux/arm64 # for make image and make check-image
      REGISTRY: ghcr.io
      SOURCE: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version-file: .python-version
      - name: Version and repository
        run: |
          echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
          echo "REPOSITORY=$REGISTRY/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
      - name: The tag is the program's version
        run: |
          version=$(python -c 'from tools.release import project_version; print(project_version())')
          test "$VERSION" = "$version" || { echo "The program is $version, so its tag must be v$version."; exit 1; }
      - run: make notes SOURCE="$SOURCE"
      - run: make dist sbom
      - run: make chart SOURCE="$SOURCE" REPOSITORY="$REPOSITORY"
      - name: Debian package
        run: make deb
      - name: Build the images
        run: |
          make image IMAGE="$REPOSITORY:$VERSION" SOURCE="$SOURCE"
          make image IMAGE="$REPOSITORY:$VERSION-slim" SOURCE="$SOURCE" LOCK=executor.lock
      - name: Check the images
        run: |
          make check-image IMAGE="$REPOSITORY:$VERSION"
          make check-image IMAGE="$REPOSITORY:$VERSION-slim"
      # Nothing is published before this point.
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          podman login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<< "$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<< "$TOKEN"
      - name: Publish the images
        run: |
          podman manifest push --all --digestfile dist/image-digest.txt "$REPOSITORY:$VERSION" "docker://$REPOSITORY:$VERSION"
          podman manifest push --all --digestfile dist/image-slim-digest.txt "$REPOSITORY:$VERSION-slim" "docker://$REPOSITORY:$VERSION-slim"
      - name: Publish the chart
        run: helm push "dist/bao-backup-$VERSION.tgz" "oci://$REPOSITORY/chart"
      # Also signs the image's digest, so that users can verify the image.
      - run: make sign
      - name: Draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$VERSION" --notes-file build/release-notes.md dist/*
