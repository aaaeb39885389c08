CREATE TABLE "orders" (
    "id" SERIAL NOT NULL,
    "cents" INTEGER NOT NULL,
    "writer" VARCHAR(100) NOT NULL,

    CONSTRAINT "orders_pkey" PRIMARY KEY ("id")
);
