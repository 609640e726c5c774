CREATE TABLE IF NOT EXISTS settlements (
  business_day DATE,
  shop INT,
  task_id VARCHAR(128) NOT NULL,
  PRIMARY KEY (business_day, shop)
);
