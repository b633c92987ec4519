create table orders (
    id      bigint generated always as identity primary key,
    item    text not null,
    shipped boolean not null default false
);
