# Builds both images with a container engine, as an alternative to `make images`. The build stage
# needs .git, so that --version can report the commit.
#
#   docker build --target announcer --build-arg VERSION=v0.21.0 --tag announcer:v0.21.0 .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN make build ${VERSION:+VERSION=$VERSION}

FROM scratch AS ccm-baremetal
COPY --from=build /src/bin/ccm-baremetal /
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/ccm-baremetal"]

FROM scratch AS announcer
COPY --from=build /src/bin/announcer /
ENV PATH=/
USER 0:0
ENTRYPOINT ["/announcer"]
