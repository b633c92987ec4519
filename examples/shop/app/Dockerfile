# HUB is Docker Hub, or a registry that stands in for it.
ARG HUB=docker.io
FROM ${HUB}/python:3.13-slim
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt
COPY . .
ARG VERSION=dev
ENV SHOP_VERSION=${VERSION} PYTHONUNBUFFERED=1
EXPOSE 8000
CMD ["uvicorn", "web:app", "--host", "0.0.0.0", "--port", "8000"]
