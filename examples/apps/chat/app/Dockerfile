FROM node:24-slim
ENV NODE_ENV=production
WORKDIR /app
COPY package.json .
RUN npm install
COPY . .
USER node
EXPOSE 3000
CMD ["node", "server.js"]
