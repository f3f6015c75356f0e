# Outrider's agent, receiver and suite in one image; `outrider` is its entry point.
FROM python:3.15-slim AS build
WORKDIR /build
RUN python -m venv /opt/outrider
COPY compose/requirements/build.lock compose/requirements/agent.lock ./
# Two steps: the dependencies change more seldom than the source, and every one of them is checked against its hash.
RUN /opt/outrider/bin/pip install --no-cache-dir --no-deps --require-hashes -r build.lock -r agent.lock
COPY . ./
RUN /opt/outrider/bin/pip install --no-cache-dir --no-deps --no-build-isolation . \
    && /opt/outrider/bin/pip uninstall --yes setuptools pip \
    && find /opt/outrider -name tests -path '*/site-packages/*' -prune -exec rm -rf {} +

FROM python:3.15-slim
# A fixed id, so that a volume keeps its owner from one image to the next.
RUN useradd --uid 10001 --user-group --home-dir /var/lib/outrider --no-create-home --shell /usr/sbin/nologin outrider \
    && install --directory --owner outrider --group outrider --mode 0750 /var/lib/outrider
COPY --from=build /opt/outrider /opt/outrider
ENV PATH=/opt/outrider/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
USER outrider
WORKDIR /var/lib/outrider
ENTRYPOINT ["outrider"]
CMD ["--help"]
