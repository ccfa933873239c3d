name: release

on:
  push:
    tags: ["v*"]

permissions: {}

env:
  PYTHON: python3 # setup-python's Python, not the system's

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
      REGISTRY: ghcr.io
      SOURCE: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.12"
      - name: The tag is the program's version
        run: |
          version=$(python -c 'import tomllib; print(tomllib.load(open("pyproject.toml", "rb"))["project"]["version"])')
          test "$GITHUB_REF_NAME" = "v$version"
          echo "VERSION=$version" >> "$GITHUB_ENV"
          echo "REPOSITORY=$REGISTRY/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
      - run: make dist sbom
      - run: make chart SOURCE="$SOURCE"
      - name: Debian package
        run: make deb
      - name: Images
        env:
          PLATFORMS: linux/amd64,linux/arm64
        run: |
          make image IMAGE="$REPOSITORY:$VERSION" SOURCE="$SOURCE"
          make image IMAGE="$REPOSITORY:$VERSION-slim" SOURCE="$SOURCE" LOCK=executor.lock
      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          podman login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<< "$TOKEN"
          for tag in "$VERSION" "$VERSION-slim"; do
            podman manifest push --all --digestfile "dist/image${tag#"$VERSION"}-digest.txt" "$REPOSITORY:$tag" "docker://$REPOSITORY:$tag"
          done
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<< "$TOKEN"
          helm push "dist/bao-backup-$VERSION.tgz" "oci://$REPOSITORY/chart"
      # Also signs the image's digest, so that users can verify the image.
      - run: make sign
      - name: Draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$VERSION" --notes-file CHANGELOG.md dist/*
